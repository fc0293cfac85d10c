"""The console beside the operator: it reads what that has published, and acts by creating its objects.

It needs no right to exec and no password, so whoever takes it over gets no dump.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import secrets
import shlex
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, date, datetime
from typing import Any

from pydantic import TypeAdapter
from pydantic.alias_generators import to_camel

import hasteward as hw
from hasteward_console import overview, verdict
from hasteward_console.orders import Declarations, Order
from hasteward_console.overview import DAYS, Backup, Cluster, Health, Protection, Reason, when
from hasteward_console.problem import Denied, Problem, refused, unknown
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
#: the phases before a run; in the last, the operator has not seen the confirmation yet
_STAGES = {"Pending": "pending", "Planning": "planning", "AwaitingConfirmation": "pending"}
_NO_POLICY = Protection("no-policy")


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
            time = self.overview.time or status.time
            self.overview = replace(self.overview, time=time, problems=(status.problem,))
            return
        rows = stores.data["repositories"] if stores.data else ()
        repositories = tuple(
            overview.repository(one, one["name"]) for one in rows if one["name"].startswith(_SCHEME)
        )
        # a cluster that only the configuration file names has no object to act on
        listed = (row for row in status.data["clusters"] if row["annotations"] or not row["table"])
        found = {overview.full_name(row["cluster"]): row for row in listed}
        self._annotations = {key: one["annotations"] for key, one in found.items()}
        reasons = verdict.reasons_in(status.data, self.processes.common)
        by_cluster, today = verdict.by_cluster(reasons), status.time.date()
        self.overview = verdict.overview_of(
            status.time,
            (_cluster(key, row, by_cluster.get(key, ()), today) for key, row in found.items()),
            reasons,
            repositories=repositories,
            problems=problems,
            uncovered=verdict.uncovered_in(status.data, self.processes.common),
        )

    def triage(self, cluster: Cluster) -> Answer:
        """The operator publishes the report if the cluster is not healthy."""
        text, report = self._annotations.get(cluster.key, {}).get("last-triage-report", ""), None
        with contextlib.suppress(ValueError):  # whoever may edit a cluster can write anything there
            self._report.validate_json(text)
            report = json.loads(text)
        time = cluster.health.time or datetime.now(UTC)
        return Answer(self.processes.line(self.words("triage", cluster)), time, report)

    def backups(self, cluster: Cluster) -> Listing:
        """The last few."""
        return Listing(_recent(self._annotations.get(cluster.key, {})))

    # -- acts ----------------------------------------------------------------------------------------------

    async def draft(self, order: Order, asked_by: str) -> Draft:
        """The operator plans a restore in a Job. A backup has no plan but its object."""
        kind = "backup" if order.command == "backup" else "restore"
        run = f"{kind}.{order.cluster.namespace}.console-{secrets.token_hex(5)}"
        (resource, namespace, name), body = _address(run), _body(run, order, asked_by)
        if kind == "backup":
            await asyncio.to_thread(self._api.try_create, resource, namespace, body)
            steps = [f"create the DatabaseBackup {name}", "the operator backs up what the policy selects"]
            plan = _plan({"title": f"back up {namespace}/{order.cluster.name}", "steps": steps})
            return Draft(plan, f"echo {shlex.quote(json.dumps(body))} | kubectl create -f -", (run, ""))
        created = await asyncio.to_thread(self._api.create, resource, namespace, body)
        try:
            # Kubernetes drops a field that it does not know, and the plan would be for the latest backup
            if dropped := body["spec"].keys() - created["spec"].keys():
                message = f"the installed DatabaseRestore has no field {min(dropped)}"
                raise refused("console.old_crd", message, "kubectl apply --server-side -k deploy/crds")
            status = await self._planned(run)
        except BaseException:
            await self._withdraw(run)
            raise
        patch = shlex.quote(json.dumps({"spec": {"confirm": status["token"]}}))
        line = f"kubectl patch databaserestore {name} -n {namespace} --type merge -p {patch}"
        warnings = tuple(Problem("plan.warning", text) for text in status["plan"].get("warnings", ()))
        return Draft(_plan(status["plan"]), line, (run, status["token"]), warnings)

    async def _planned(self, run: str) -> hw.Json:
        status: hw.Json = {}
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE):
                while status.get("phase") != "Failed":
                    await asyncio.sleep(1)
                    status = (await self._get(run)).get("status", {})
                    if status.get("phase") == "AwaitingConfirmation":
                        return status
        why = status.get("message", f"the operator has not answered within {PATIENCE:.0f} s")
        raise refused("console.not_planned", f"there is no plan: {why}")

    async def discard(self, draft: Draft) -> None:
        """Its object must not wait for ever."""
        await self._withdraw(draft.ticket[0])

    async def _withdraw(self, run: str) -> None:
        """Delete a plan, unless somebody has confirmed it with kubectl."""
        with contextlib.suppress(Denied, hw.HastewardError):
            if (await self._get(run))["spec"].get("confirm") == _WAIT:
                await asyncio.to_thread(self._api.delete, *_address(run))

    async def start(self, order: Order, draft: Draft, asked_by: str) -> hw.RunRecord:
        """Create the DatabaseBackup, or confirm the DatabaseRestore."""
        run, token = draft.ticket
        if token:
            body = await asyncio.to_thread(self._api.patch, *_address(run), {"spec": {"confirm": token}})
        else:
            body = await asyncio.to_thread(self._api.create, *_address(run)[:2], _body(run, order, asked_by))
        return _record(body)

    async def _get(self, run: str) -> hw.Json:
        resource, namespace, name = _address(run)
        if self._namespace in {"", namespace}:
            with contextlib.suppress(hw.ApiNotFound):
                return await asyncio.to_thread(self._api.get, resource, namespace, name)
        raise unknown("run", run)

    # -- runs ----------------------------------------------------------------------------------------------

    async def runs(self, last: int) -> list[hw.RunRecord]:
        """The objects of both kinds, except those that are only a plan."""
        found = [
            _record(body)
            for resource in _RESOURCES.values()
            for body in await asyncio.to_thread(self._api.list, resource, self._namespace)
            if body["spec"].get("confirm") != _WAIT and not _waits(body)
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
        return _record(await self._get(run))

    def cancel_hint(self, run: hw.RunRecord) -> str:
        """With its object, a run would lose its record, so that is left to a person."""
        resource, namespace, name = _address(run.id)
        if run.command == "backup" and not run.stage:
            return "A backup that has started goes on, also if its object is deleted."
        limit = "started" if run.command == "backup" else "begun to change live data"
        command = f"kubectl delete {resource.plural} {name} -n {namespace}"
        return f"Deleting its object cancels it, unless it has {limit}:\n{command}"

    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """What its status tells. The log itself is the Job's, which the console may not read."""
        body = await self._get(run)
        lines = _lines(_record(body), body)
        return lines[offset:], max(offset, len(lines))


def _address(run: str) -> tuple[hw.Resource, str, str]:
    match run.split(".", 2):
        case [kind, namespace, name] if kind in _RESOURCES and namespace and name.strip("."):
            return _RESOURCES[kind], namespace, name
        case _:
            raise unknown("run", run)


def _body(run: str, order: Order, asked_by: str) -> hw.Json:
    cluster, (kind, namespace, name) = order.cluster, run.split(".", 2)
    fields = {"database": "databases", "run": "undo"}
    spec: hw.Json = {"cluster": cluster.name, "engine": cluster.engine}
    spec |= {"repository": order.repository.removeprefix(_SCHEME)} if order.repository else {}
    spec |= {"undo": "latest"} if order.command == "undo" else {}
    spec |= {"confirm": _WAIT} if kind == "restore" else {}
    spec |= {fields.get(key, to_camel(key)): value for key, value in order.values.items()}
    about = {"name": name, "namespace": namespace, "annotations": {_ASKED_BY: asked_by}}
    return {"apiVersion": f"{_GROUP}/{_VERSION}", "kind": _KINDS[kind], "metadata": about, "spec": spec}


def _plan(status: hw.Json) -> hw.Json:
    steps = [{"text": text, "reversal": ""} for text in status.get("steps", ())]
    replaces, notes = status.get("replaces", ()), status.get("notes", ())
    return {"title": status.get("title", ""), "steps": steps, "givesUp": replaces, "notes": notes}


def _waits(body: hw.Json) -> bool:
    """Whether it is only a plan. One that we have confirmed is so again if somebody has edited it."""
    status = body.get("status", {})
    seen = status.get("observedGeneration") == body["metadata"].get("generation")
    return bool(seen and status.get("phase") == "AwaitingConfirmation")


def _record(body: hw.Json) -> hw.RunRecord:
    kind = body["kind"].removeprefix("Database").lower()
    about, spec, status = body["metadata"], body["spec"], body.get("status", {})
    phase = "Failed" if _waits(body) else status.get("phase", "Pending")
    state: Any = {"Succeeded": "done", "Failed": "failed"}.get(phase, "running")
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
        state=state,
        stage=_STAGES.get(phase, ""),
        waits_for=status.get("message", "") if phase == "Pending" else "",
        seconds=(ended - begun).total_seconds() if ended else None,
    )


def _lines(record: hw.RunRecord, body: hw.Json) -> list[hw.Json]:
    """Lines are only ever added, so that an offset stays valid."""
    status, kind = body.get("status", {}), record.command
    head = {"type": "step", "command": kind, "run": record.id}
    created = f"{body['kind']} {body['metadata']['name']} waits for the operator"
    lines = [head | {"ts": body["metadata"]["creationTimestamp"], "phase": "queue", "message": created}]
    if started := status.get("startTime"):
        lines.append(head | {"ts": started, "phase": kind, "message": f"started as {status.get('job')}"})
    if record.state == "running":
        return lines
    message = status.get("message", "")
    errors = [{"code": "console.failed", "message": message, "hint": ""}] if record.state == "failed" else []
    data = {name: status[name] for name in ("snapshot", "size", "restored", "kept") if name in status}
    if "skipped" in status:
        data["skipped"] = status["skipped"]
        errors.append({"code": "restore.objects_skipped", "message": message, "hint": ""})
    if "lastCommit" in status:
        data["recovery"] = {key: status.get(key) for key in ("lastCommit", "lastCommitPosition", "expires")}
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


def _cluster(key: str, row: hw.Json, reasons: Sequence[Reason], today: date) -> Cluster:
    protection = verdict.promised(row["policy"], reasons) or _NO_POLICY
    days = _days(row["annotations"].get("backup-days", ""), today)
    repositories = tuple(dict.fromkeys(one.repository for one in _recent(row["annotations"])))
    protection = replace(protection, days=days, repositories=repositories)
    health = Health(row["state"], row["reason"], when(row["triaged"]))
    cluster = Cluster(
        key, *overview.parts(row["cluster"]), row["reachable"], health, protection, tuple(reasons)
    )
    return replace(cluster, kind=row["kind"] or cluster.engine, tasks=overview.policy_tasks(row["policy"]))


def _days(annotation: str, today: date) -> tuple[str, ...]:
    """Read ``2026-12-27 pp-p``: a letter for each day up to that one."""
    last, _, letters = annotation.partition(" ")
    try:
        since = min(DAYS, (today - date.fromisoformat(last)).days)
    except ValueError:
        return ("unknown",) * DAYS
    states = [{"p": "proven", "-": "none"}.get(letter, "unknown") for letter in letters]
    return tuple((["unknown"] * DAYS + states + ["none"] * since)[-DAYS:])
