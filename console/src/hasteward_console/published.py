"""The console beside the operator: it reads what that has published, and acts by creating its objects.

It needs no right to exec and no password, so whoever takes it over gets no dump.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import shlex
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, date, datetime
from http import HTTPStatus
from typing import Any

from pydantic import TypeAdapter

import hasteward as hw
from hasteward_console import overview
from hasteward_console.orders import Declarations, Order
from hasteward_console.overview import DAYS, Backup, Cluster, Health, Overview, Protection, when
from hasteward_console.problem import Denied, Problem, unknown
from hasteward_console.processes import PATIENCE, Answer, Processes
from hasteward_console.site import SURVEY_PATIENCE, Draft, Listing, Site, status_words

_GROUP, _VERSION = "clinic.hasteward.prplanit.com", "v1alpha1"
_KINDS = {"backup": "DatabaseBackup", "restore": "DatabaseRestore"}
_RESOURCES = {kind: hw.Resource(_GROUP, _VERSION, f"{name.lower()}s") for kind, name in _KINDS.items()}
_ASKED_BY = f"{_GROUP}/asked-by"
#: a value of `confirm` that is no token, so that the object waits also if it replaces nothing
_WAIT = "wait"
#: how commands name a BackupRepository
_SCHEME = "kubernetes:"


class Published(Site):
    """A run is an object; its id is ``KIND.NAMESPACE.NAME``."""

    acts, reads = ("backup", "restore", "undo"), ()

    def __init__(self, inputs: hw.Inputs, processes: Processes, declarations: Declarations) -> None:
        super().__init__(inputs, processes, (*status_words(inputs), "--published"), ("get", "repositories"))
        self._api = inputs.execution.kubernetes(inputs.access)
        self._namespace = inputs.settings.text("namespace")
        self._report: TypeAdapter[Any] = TypeAdapter(declarations.result("triage"))
        self._annotations: dict[str, dict[str, str]] = {}

    async def survey(self, *, whole: bool) -> None:
        """Both commands only list objects."""
        del whole
        status, stores = await asyncio.gather(
            *(self.processes.ask(one, SURVEY_PATIENCE) for one in self.surveys)
        )
        problems = [one.problem for one in (status, stores) if one.problem]
        if status.problem:
            # the old figures stay, with their old time
            self.overview = replace(
                self.overview, time=self.overview.time or status.time, problems=(status.problem,)
            )
            return
        rows = stores.data["repositories"] if stores.data else ()
        repositories = tuple(
            overview.repository(one, one["name"]) for one in rows if one["name"].startswith(_SCHEME)
        )
        broken = defaultdict(list)
        for one in status.data["broken"]:
            broken[one["cluster"] and overview.full_name(one["cluster"])].append(one)
        found = {overview.full_name(one["cluster"]): one for one in status.data["clusters"]}
        self._annotations = {key: one["annotations"] for key, one in found.items()}
        problems += [*overview.unlisted(status.data), *overview.troubles(repositories)]
        problems += [Problem(one["obstacle"], one["message"]) for one in broken[None]]
        clusters = (_cluster(key, one, broken[key], status.time.date()) for key, one in found.items())
        self.overview = Overview(status.time, overview.worst_first(clusters), repositories, tuple(problems))

    def triage(self, cluster: Cluster) -> Answer:
        """The operator publishes the report if the cluster is not healthy."""
        text, report = self._annotations.get(cluster.key, {}).get("last-triage-report", ""), None
        with contextlib.suppress(ValueError):  # whoever may edit a cluster can write anything there
            self._report.validate_json(text)
            report = json.loads(text)
        return Answer(self.processes.line(self.words("triage", cluster)), datetime.now(UTC), report)

    def backups(self, cluster: Cluster) -> Listing:
        """The last few."""
        return Listing(_recent(self._annotations.get(cluster.key, {})))

    # -- acts ----------------------------------------------------------------------------------------------

    async def draft(self, order: Order, asked_by: str) -> Draft:
        """The operator plans a restore in a Job. A backup has no plan but its object."""
        cluster = order.cluster
        if order.command == "backup":
            body = _body("backup", order, asked_by)
            await asyncio.to_thread(self._api.try_create, _RESOURCES["backup"], cluster.namespace, body)
            steps = (
                "create a DatabaseBackup",
                "the operator backs up what the cluster's BackupPolicy selects",
            )
            del body["metadata"]["annotations"]
            line = f"echo {shlex.quote(json.dumps(body))} | kubectl create -f -"
            return Draft(
                _plan({"title": f"back up {cluster.namespace}/{cluster.name}", "steps": steps}), line, ()
            )
        run = await self._create("restore", order, asked_by)
        _, namespace, name = run.split(".", 2)
        try:
            status = await self._planned(run)
        except BaseException:
            await self._delete(run)
            raise
        patch = json.dumps({"spec": {"confirm": status["token"]}})
        line = shlex.join(
            ["kubectl", "patch", "databaserestore", name, "-n", namespace, "--type", "merge", "-p", patch]
        )
        warnings = tuple(Problem("plan.warning", text) for text in status["plan"].get("warnings", ()))
        return Draft(_plan(status["plan"]), line, (run, status["token"]), warnings)

    async def _planned(self, run: str) -> hw.Json:
        status: hw.Json = {}
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE):
                while status.get("phase") not in {"AwaitingConfirmation", "Failed", "Succeeded"}:
                    await asyncio.sleep(1)
                    status = (await self._get(run)).get("status", {})
        if status.get("phase") == "AwaitingConfirmation":
            return status
        if status.get("phase") in {"Failed", "Succeeded"}:
            raise Denied(
                HTTPStatus.CONFLICT, "console.not_planned", status.get("message", "there is no plan")
            )
        message = f"the operator has made no plan within {PATIENCE:.0f} s"
        raise Denied(
            HTTPStatus.CONFLICT, "console.timeout", message, status.get("message", "see whether it runs")
        )

    async def discard(self, draft: Draft) -> None:
        """Its object must not wait for ever, unless somebody has confirmed it with kubectl."""
        with contextlib.suppress(Denied, hw.HastewardError):
            if draft.ticket and (await self._get(draft.ticket[0]))["spec"]["confirm"] == _WAIT:
                await self._delete(draft.ticket[0])

    async def start(self, order: Order, draft: Draft, asked_by: str) -> hw.RunRecord:
        """Create the DatabaseBackup, or confirm the DatabaseRestore."""
        if order.command == "backup":
            return await self.run(await self._create("backup", order, asked_by))
        run, token = draft.ticket
        await asyncio.to_thread(self._api.patch, *_address(run), {"spec": {"confirm": token}})
        return await self.run(run)

    async def _create(self, kind: str, order: Order, asked_by: str) -> str:
        namespace = order.cluster.namespace
        made = await asyncio.to_thread(
            self._api.create, _RESOURCES[kind], namespace, _body(kind, order, asked_by)
        )
        return f"{kind}.{namespace}.{made['metadata']['name']}"

    async def _get(self, run: str) -> hw.Json:
        resource, namespace, name = _address(run)
        if self._namespace in {"", namespace}:
            with contextlib.suppress(hw.ApiNotFound):
                return await asyncio.to_thread(self._api.get, resource, namespace, name)
        raise unknown("run", run)

    async def _delete(self, run: str) -> None:
        with contextlib.suppress(hw.HastewardError):
            await asyncio.to_thread(self._api.delete, *_address(run))

    # -- runs ----------------------------------------------------------------------------------------------

    async def runs(self, last: int) -> list[hw.RunRecord]:
        """The objects of both kinds, except those that are only a plan."""
        found = [
            _record(kind, body)
            for kind, resource in _RESOURCES.items()
            for body in await asyncio.to_thread(self._api.list, resource, self._namespace)
            if not _only_plan(body)
        ]
        return sorted(found, key=lambda one: one.begun, reverse=True)[:last]

    def runs_command(self, run: str = "") -> str:
        """Of kubectl."""
        if run:
            resource, namespace, name = _address(run)
            return f"kubectl describe {resource.plural} {name} -n {namespace}"
        where = f"-n {self._namespace}" if self._namespace else "-A"
        return f"kubectl get databasebackups,databaserestores {where}"

    async def run(self, run: str) -> hw.RunRecord:
        """Read its object."""
        return _record(run.partition(".")[0], await self._get(run))

    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """What its status tells. The log itself is the Job's, which the console may not read."""
        body = await self._get(run)
        lines = _lines(_record(run.partition(".")[0], body), body)
        return lines[offset:], max(offset, len(lines))


def _address(run: str) -> tuple[hw.Resource, str, str]:
    match run.split(".", 2):
        case [kind, namespace, name] if kind in _RESOURCES and namespace and name.strip("."):
            return _RESOURCES[kind], namespace, name
        case _:
            raise unknown("run", run)


def _body(kind: str, order: Order, asked_by: str) -> hw.Json:
    cluster, fields = order.cluster, {"from_cluster": "fromCluster", "database": "databases", "run": "undo"}
    spec: hw.Json = {"cluster": cluster.name, "engine": cluster.engine}
    spec |= {"repository": order.repository.removeprefix(_SCHEME)} if order.repository else {}
    spec |= {"undo": "latest"} if order.command == "undo" else {}
    spec |= {"confirm": _WAIT} if kind == "restore" else {}
    spec |= {fields.get(name, name): value for name, value in order.values.items()}
    about = {"generateName": "console-", "namespace": cluster.namespace, "annotations": {_ASKED_BY: asked_by}}
    return {"apiVersion": f"{_GROUP}/{_VERSION}", "kind": _KINDS[kind], "metadata": about, "spec": spec}


def _plan(status: hw.Json) -> hw.Json:
    steps = [{"text": text, "reversal": ""} for text in status.get("steps", ())]
    replaces, notes = status.get("replaces", ()), status.get("notes", ())
    return {"title": status.get("title", ""), "steps": steps, "givesUp": replaces, "notes": notes}


def _waits(body: hw.Json) -> bool:
    status = body.get("status", {})
    seen = status.get("observedGeneration") == body["metadata"].get("generation")
    return seen and status.get("phase") == "AwaitingConfirmation"


def _only_plan(body: hw.Json) -> bool:
    confirm = body["spec"].get("confirm", "")
    return confirm == _WAIT or (not confirm and _waits(body))


def _stale(body: hw.Json) -> bool:
    """Whether the plan was made anew after its confirmation, so that nothing will happen."""
    return _waits(body) and body["spec"].get("confirm", "") != body["status"].get("token")


def _record(kind: str, body: hw.Json) -> hw.RunRecord:
    about, spec, status = body["metadata"], body["spec"], body.get("status", {})
    state: Any = {"Succeeded": "done", "Failed": "failed"}.get(status.get("phase", ""), "running")
    begun = datetime.fromisoformat(status.get("startTime") or about["creationTimestamp"])
    ended = when(status.get("completionTime"))
    return hw.RunRecord(
        id=f"{kind}.{about['namespace']}.{about['name']}",
        command="undo" if spec.get("undo") else kind,
        engine=spec.get("engine", ""),
        namespace=about["namespace"],
        cluster=spec.get("cluster", ""),
        asked_by=about.get("annotations", {}).get(_ASKED_BY, ""),
        begun=begun,
        state="failed" if _stale(body) else state,
        seconds=(ended - begun).total_seconds() if ended else None,
    )


def _lines(record: hw.RunRecord, body: hw.Json) -> list[hw.Json]:
    """Lines are only ever added, so that an offset stays valid."""
    status, head = body.get("status", {}), {"type": "step", "command": record.command, "run": record.id}
    created = f"{body['kind']} {body['metadata']['name']} waits for the operator"
    lines = [head | {"ts": body["metadata"]["creationTimestamp"], "phase": "queue", "message": created}]
    if started := status.get("startTime"):
        lines.append(
            head | {"ts": started, "phase": record.command, "message": f"started as {status.get('job')}"}
        )
    if record.state == "running":
        return lines
    message = status.get("message", "")
    if _stale(body):
        message = "the plan is not the one that was confirmed, so nothing was changed"
    errors = [{"code": "console.failed", "message": message, "hint": ""}] if record.state == "failed" else []
    data = {name: status[name] for name in ("snapshot", "size", "restored", "kept") if name in status}
    data["undo"] = record.state == "done" and bool(status.get("run"))
    return [*lines, {"type": "result", "runId": status.get("run", ""), "errors": errors, "data": data}]


def _recent(annotations: dict[str, str]) -> list[Backup]:
    """None if the annotation is not as the operator writes it."""
    try:
        return [
            Backup(
                str(one["snapshot"]),
                datetime.fromisoformat(one["time"]).astimezone(UTC),
                None if one.get("size") is None else int(one["size"]),
                "proven",
                _SCHEME + one["repository"],
            )
            for one in json.loads(annotations["recent-backups"])
        ]
    except (AttributeError, KeyError, TypeError, ValueError, OverflowError):
        return []


def _cluster(key: str, row: hw.Json, broken: Sequence[hw.Json], today: date) -> Cluster:
    policy, recent = row["policy"] or {}, _recent(row["annotations"])
    proven = when(policy.get("lastBackup") or policy.get("lastNativeBackup"))
    if broken:
        state, reason = "late", broken[0]["message"]
    elif not policy.get("name"):
        state, reason = "no-policy", ""
    else:
        state, reason = (
            ("on-time", "") if proven else ("missing", "the operator has made no backup of it yet")
        )
    protection = Protection(
        state,
        reason,
        last_proven=proven,
        last_verified=when(policy.get("lastVerified")),
        days=_days(row["annotations"].get("backup-days", ""), today),
        due=when(policy.get("nextRun")),
        repositories=tuple(dict.fromkeys(one.repository for one in recent)),
    )
    health = Health(row["state"], row["reason"], when(row["triaged"]))
    return Cluster(key, *overview.parts(row["cluster"]), reachable=True, health=health, protection=protection)


def _days(annotation: str, today: date) -> tuple[str, ...]:
    """Read ``2026-12-27 pp-p``: a letter for each day up to that one."""
    last, _, letters = annotation.partition(" ")
    try:
        since = min(DAYS, (today - date.fromisoformat(last)).days)
    except ValueError:
        return ("unknown",) * DAYS
    states = [{"p": "proven", "-": "none"}.get(letter, "unknown") for letter in letters]
    return tuple((["unknown"] * DAYS + states + ["none"] * since)[-DAYS:])
