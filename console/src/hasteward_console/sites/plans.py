"""The two steps of an action: a plan, and the confirmation of exactly that plan."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from zoneinfo import ZoneInfo

from pydantic import BaseModel

import hasteward as hw
from hasteward_console.access.logins import User
from hasteward_console.model.orders import Order
from hasteward_console.model.overview import parse_time
from hasteward_console.model.problem import Denied, Problem, busy, refused
from hasteward_console.sites.backup_contents import Contents, place_of
from hasteward_console.sites.base import Draft, Site, require_reachable
from hasteward_console.sites.lost_data import LostData

#: the value of `at` for the end of the logs
LATEST = "latest"
MAX_PLANS = 100
MAX_RUNS = 4
MAX_STREAMS = 32
_PLAN_LIFETIME = timedelta(minutes=15)
_POLL_SECONDS = 0.5
_MAX_LINES = 2000


@dataclass(frozen=True, slots=True)
class Step(hw.Result):
    """A step. `reversal` is read-only, reversible or forward-only; empty if it is not known."""

    text: str
    reversal: str


@dataclass(frozen=True, slots=True)
class PlannedLack(hw.Result):
    """What a restore will lack and why, and the command or the SQL that brings it back, if any."""

    text: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Plan(hw.Result):
    """What a run would do. Its author can confirm it once, until it `expires`.

    `givesUp` will no longer be live afterwards. If `nameToType` is not empty, the confirmation has to repeat
    it. `commandLine` does the same in a shell. `at` is the point in time that is restored, if one was given.
    With `atLatest`, it is the end of the logs.
    `files` are the paths that are restored, if the restore is limited to a part of a directory.
    `lacks` is what a restore will not bring back.
    """

    id: str
    command: str
    cluster: str
    title: str
    steps: tuple[Step, ...]
    gives_up: tuple[str, ...]
    notes: tuple[str, ...]
    warnings: tuple[Problem, ...]
    name_to_type: str
    command_line: str
    expires: datetime
    at: datetime | None = None
    files: tuple[str, ...] = ()
    at_latest: bool = False
    lacks: tuple[PlannedLack, ...] = ()


@dataclass(frozen=True, slots=True)
class _PendingPlan:
    """A plan that waits for its author's confirmation. The task `expiry` discards it when its time is up."""

    plan: Plan
    order: Order
    draft: Draft
    author: User
    expiry: asyncio.Task[None]


class Plans:
    """The plans that wait for a confirmation, and the runs that were started from them."""

    def __init__(self, site: Site) -> None:
        self._site = site
        #: the restores that alerts offer
        self.lost_data = LostData(site)
        self._pending: dict[str, _PendingPlan] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        self._drafting = 0
        self._starting = asyncio.Lock()

    async def make(self, command: str, request: BaseModel, user: User) -> Plan:
        """Plan an action, and keep the plan until `user` confirms it or it expires."""
        return await self.plan_order(await self._resolve_request(command, request), user)

    async def plan_order(self, order: Order, user: User) -> Plan:
        """Plan an action whose request is already resolved."""
        command = order.command
        if len(self._pending) + self._drafting >= MAX_PLANS:
            raise busy(f"{MAX_PLANS} plans are already waiting for confirmation")
        self._drafting += 1
        try:
            draft = await self._site.draft(order, _requester_name(user))
        finally:
            self._drafting -= 1
        plan_json = draft.plan
        # a repair overwrites members also if no commit is lost by that
        replaces_data = plan_json["givesUp"] or command == "repair"
        patterns = order.values.get("include_path")
        # The user has picked files, and has never seen the patterns that stand for them.
        wording = plan_json["byFile"] if patterns else {}
        at_latest = order.values.get("at") == LATEST
        plan = Plan(
            id=secrets.token_hex(16),
            command=command,
            cluster=order.cluster.key,
            title=plan_json["title"],
            steps=tuple(Step(step["text"], step["reversal"]) for step in plan_json["steps"]),
            gives_up=_reworded(plan_json["givesUp"], wording),
            notes=_reworded(plan_json["notes"], wording),
            warnings=draft.warnings,
            name_to_type=order.cluster.title if replaces_data else "",
            command_line=draft.command_line,
            expires=datetime.now(UTC) + _PLAN_LIFETIME,
            at=None if at_latest else parse_time(order.values.get("at")),
            files=order.names if patterns else (),
            at_latest=at_latest,
            lacks=tuple(PlannedLack(lack["text"], lack["remedy"]) for lack in plan_json["lacks"]),
        )
        self._pending[plan.id] = _PendingPlan(
            plan, order, draft, user, asyncio.create_task(self._expire(plan.id))
        )
        return plan

    async def _expire(self, plan: str) -> None:
        """Wait until the plan expires, then discard it unless it was confirmed."""
        try:
            await asyncio.sleep(_PLAN_LIFETIME.total_seconds())
        finally:  # also when the console ends
            if pending := self._pending.pop(plan, None):
                await self._site.discard(pending.draft)

    async def _resolve_request(self, command: str, request: BaseModel) -> Order:
        """Resolve the clusters, repository, point in time and entry of a request, or raise Denied."""
        values = request.model_dump(exclude_none=True)
        cluster = self._site.cluster(values.pop("cluster"))
        repository = values.pop("repository", "")
        if command != "accept":  # which only needs the repository
            require_reachable(cluster)
        self._site.require_repository(repository)
        source = self._site.cluster(values.pop("from_cluster", cluster.key))
        if source.key != cluster.key:
            values["from_cluster"] = source.full_name
            repository = repository or source.protection.first_repository
        zone = values.pop("zone", "")
        if command == "restore" and values.get("at", "").strip().lower() == LATEST:
            values["at"] = LATEST
            repository = repository or source.protection.logs_repository
        elif "at" in values:
            # resolve it now: `10 minutes ago` is another moment by the time of the confirmation
            values["at"] = hw.parse_moment(
                values["at"], datetime.now(UTC), _parse_zone(zone), "--at"
            ).isoformat()
        elif zone and "before" not in values:
            # only the point-in-time form sends a zone; left empty, it must not restore the latest backup
            raise refused("setting.missing", "no point in time was given")
        if entry := values.pop("entry", ""):
            if values.keys() & {"database", "table"}:
                raise refused("setting.conflict", "give either an entry, or a database and a table")
            contents = Contents(self._site, source, repository, values.get("snapshot", "latest"), entry)
            values |= await contents.restore_into(cluster)
        names = ("/".join(place_of(entry)),) if entry else ()
        return Order(command, cluster, repository, values, names)

    def get(self, plan: str, user: User) -> Plan:
        """Return the pending plan with this id. Raise Denied if it is gone, expired or another user's."""
        pending = self._pending.get(plan)
        if pending is None or pending.author != user or pending.plan.expires <= datetime.now(UTC):
            message = "this plan has already run, has expired, or belongs to another user"
            raise Denied(HTTPStatus.NOT_FOUND, "console.no_plan", message, "look at the runs, or plan again")
        return pending.plan

    def order_of(self, plan: Plan) -> Order:
        """Return the order from which a pending plan was made."""
        return self._pending[plan.id].order

    async def confirm(self, plan: str, name: str, user: User) -> hw.RunRecord:
        """Start the run of the plan with this id. A second confirmation raises Denied.

        `name` is what the user has typed: a plan that replaces data requires the cluster's name.
        """
        async with self._starting:
            wanted = self.get(plan, user).name_to_type
            if wanted and name.strip() != wanted.strip():
                message = f"to confirm this plan, type the cluster's name: {wanted}"
                raise refused("console.name", message)
            if len(self._running) >= MAX_RUNS:
                raise busy(f"{MAX_RUNS} runs that the console has started are not finished yet")
            pending = self._pending.pop(plan)
            pending.expiry.cancel()
            run = await self._site.start(pending.order, pending.draft, _requester_name(user))
            self._running[run.id] = asyncio.create_task(self._await_end(run.id))
            return run

    async def cancel(self, run: str, user: User) -> hw.RunRecord:
        """Ask a run to stop, unless it has ended."""
        record = await self.run(run)
        if record.state == "running":
            record = await self._site.cancel(record, _requester_name(user))
        return record

    async def _await_end(self, run: str) -> None:
        """Poll a run until it ends, so that its slot is freed and the pages are refreshed."""
        try:
            while (await self.run(run)).state == "running":  # noqa: ASYNC110  another process ends it
                await asyncio.sleep(4 * _POLL_SECONDS)
        except Denied, hw.HastewardError:
            self._running.pop(run, None)

    async def run(self, run: str) -> hw.RunRecord:
        """Return a run's record.

        If a run that we watch has ended, also free its slot and refresh the site at once.
        """
        record = await self._site.run(run)
        if record.state != "running" and run in self._running:
            del self._running[run]
            self._site.notice([record])
        return record

    async def so_far(self, run: str) -> tuple[hw.RunRecord, list[hw.Json], int]:
        """Return a run's record, its last output lines, and the offset of the next line."""
        record = await self.run(run)
        lines, offset = await self._site.lines(run, 0)
        return record, lines[-_MAX_LINES:], offset

    async def follow(self, run: str, offset: int) -> AsyncIterator[tuple[list[hw.Json], int]]:
        """Yield batches of new output lines with the next offset until the run ends. A batch may be empty."""
        while True:
            # check the state before reading, or lines written just before the end could be missed
            ended = (await self.run(run)).state != "running"
            lines, offset = await self._site.lines(run, offset)
            yield lines, offset
            if ended and not lines:
                return
            await asyncio.sleep(0 if ended else _POLL_SECONDS)


def _parse_zone(name: str) -> ZoneInfo:
    try:
        return ZoneInfo(name.strip() or "UTC")
    except KeyError, ValueError, OSError:
        raise refused("time.invalid", f"{name!r} is not a time zone", "write UTC or Europe/Berlin") from None


def _requester_name(user: User) -> str:
    return f"{user.name} (console)"


def _reworded(texts: Iterable[str], wording: Mapping[str, str]) -> tuple[str, ...]:
    """Apply a plan's ``byFile``. Any other text stays as it is, so that no replaced data is hidden."""
    return tuple(filter(None, (wording.get(text, text) for text in texts)))
