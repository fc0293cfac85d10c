"""The console beside the operator: it reads what the operator publishes, and acts by creating its objects.

It needs neither exec privileges nor a password, so an attacker who takes it over gets no dump.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import secrets
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import UTC, date, datetime
from typing import Any

from pydantic import TypeAdapter
from pydantic.alias_generators import to_camel

import hasteward as hw
from hasteward_console.model import assessment, overview
from hasteward_console.model.orders import Declarations, Order
from hasteward_console.model.overview import DAYS, Backup, Cluster, Health, Protection, Reason, parse_time
from hasteward_console.model.problem import Denied, Problem, refused, unknown
from hasteward_console.sites.base import SURVEY_TIMEOUT, Draft, Listing, Site, status_words
from hasteward_console.sites.processes import COMMAND_TIMEOUT, Answer, Processes

_GROUP = "clinic.hasteward.prplanit.com"
_VERSION = "v1alpha1"
_KINDS = {"backup": "DatabaseBackup", "restore": "DatabaseRestore"}
_RESOURCES = {kind: hw.Resource(_GROUP, _VERSION, f"{name.lower()}s") for kind, name in _KINDS.items()}
_ASKED_BY = f"{_GROUP}/asked-by"
#: a `spec.confirm` that matches no plan's token, so that even a restore that replaces nothing waits
_WAIT = "wait"
#: how commands name a BackupRepository
_SCHEME = "kubernetes:"
#: the phases before a run; in the last, the operator has not seen the confirmation yet
_STAGES = {"Pending": "pending", "Planning": "planning", "AwaitingConfirmation": "pending"}
_NO_POLICY = Protection("no-policy")


class PublishedSite(Site):
    """A site whose runs are DatabaseBackup and DatabaseRestore objects, with ids ``KIND.NAMESPACE.NAME``."""

    acts = ("backup", "restore", "undo")
    reads = ()
    run_poll_seconds = 15.0  # each look is a request to the API server

    def __init__(self, inputs: hw.Inputs, processes: Processes, declarations: Declarations) -> None:
        super().__init__(inputs, processes, (*status_words(inputs), "--published"), ("get", "repositories"))
        self._api = inputs.execution.kubernetes(inputs.access)
        self._namespace = inputs.settings.text("namespace")
        self._report: TypeAdapter[Any] = TypeAdapter(declarations.result("triage"))
        self._annotations: dict[str, dict[str, str]] = {}

    async def survey(self, *, whole: bool) -> None:
        """Rebuild the overview from what the operator has published.

        Both commands only list Kubernetes objects, so everything is read, whatever `whole` says.
        """
        del whole
        status, stores = await asyncio.gather(
            *(self.processes.ask(words, SURVEY_TIMEOUT) for words in self.surveys)
        )
        problems = [answer.problem for answer in (status, stores) if answer.problem]
        self._status_problem = status.problem
        if status.problem:
            # the old figures stay, with their old time
            time = self.overview.time or status.time
            self.overview = replace(self.overview, time=time, problems=(status.problem,))
            return
        rows = stores.data["repositories"] if stores.data else ()
        repositories = tuple(
            overview.repository(row, row["name"]) for row in rows if row["name"].startswith(_SCHEME)
        )
        # a cluster that only the configuration file names has no object to act on
        listed = (row for row in status.data["clusters"] if row["annotations"] or not row["table"])
        cluster_rows = {overview.full_name(row["cluster"]): row for row in listed}
        self._annotations = {key: row["annotations"] for key, row in cluster_rows.items()}
        reasons = assessment.reasons_in(status.data, self.processes.common)
        by_cluster = assessment.by_cluster(reasons)
        self._without_archive = assessment.without_archive(status.data)
        today = status.time.date()
        self.overview = assessment.overview_of(
            status.time,
            (_cluster(key, row, by_cluster.get(key, ()), today) for key, row in cluster_rows.items()),
            reasons,
            repositories=repositories,
            problems=problems,
            uncovered=assessment.uncovered_in(status.data, self.processes.common),
        )

    def triage(self, cluster: Cluster) -> Answer:
        """Return the triage report in the cluster's annotation; without data if it is missing or invalid.

        The operator publishes a report only if the cluster is not healthy.
        """
        text = self._annotations.get(cluster.key, {}).get("last-triage-report", "")
        report = None
        with contextlib.suppress(ValueError):  # whoever may edit a cluster can write anything there
            self._report.validate_json(text)
            report = json.loads(text)
        time = cluster.health.time or datetime.now(UTC)
        return Answer(self.processes.line(self.words("triage", cluster)), time, report)

    def backups(self, cluster: Cluster) -> Listing:
        """Return the few recent backups that the operator lists in the cluster's annotation."""
        return Listing(_recent_backups(self._annotations.get(cluster.key, {})))

    # -- acts ----------------------------------------------------------------------------------------------

    async def draft(self, order: Order, asked_by: str) -> Draft:
        """Plan an action through Kubernetes.

        A backup's object is only validated. A restore's object is created unconfirmed, and the operator plans
        it in a Job; the object is deleted if that fails.
        """
        kind = "backup" if order.command == "backup" else "restore"
        run = f"{kind}.{order.cluster.namespace}.console-{secrets.token_hex(5)}"
        resource, namespace, name = _address(run)
        body = _new_object(run, order, asked_by)
        if kind == "backup":
            await asyncio.to_thread(self._api.try_create, resource, namespace, body)
            steps = [f"create the DatabaseBackup {name}", "the operator backs up what the policy selects"]
            plan = _plan_json({"title": f"back up {namespace}/{order.cluster.name}", "steps": steps})
            create = hw.ShellCommand("echo", json.dumps(body), hw.Syntax("|"), "kubectl", "create", "-f", "-")
            return Draft(plan, create, (run, ""))
        created = await asyncio.to_thread(self._api.create, resource, namespace, body)
        try:
            # Kubernetes drops a field that it does not know, and the plan would be for the latest backup
            if dropped := body["spec"].keys() - created["spec"].keys():
                message = f"the installed DatabaseRestore has no field {min(dropped)}"
                apply = hw.ShellCommand("kubectl", "apply", "--server-side", "-k", "deploy/crds")
                raise refused("console.old_crd", message, apply)
            status = await self._wait_for_plan(run)
        except BaseException:
            await self._withdraw(run)
            raise
        patch = json.dumps({"spec": {"confirm": status["token"]}})
        line = hw.ShellCommand(
            "kubectl", "patch", "databaserestore", name, "-n", namespace, "--type", "merge", "-p", patch
        )
        warnings = tuple(Problem("plan.warning", text) for text in status["plan"].get("warnings", ()))
        return Draft(_plan_json(status["plan"]), line, (run, status["token"]), warnings)

    async def _wait_for_plan(self, run: str) -> hw.Json:
        """Wait until the operator has planned a restore, and return the object's status, or raise Denied."""
        status: hw.Json = {}
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(COMMAND_TIMEOUT):
                while status.get("phase") != "Failed":
                    await asyncio.sleep(1)
                    status = dict((await self._read_object(run)).get("status", {}))
                    if status.get("phase") == "AwaitingConfirmation":
                        return status
        why = status.get("message", f"the operator has not answered within {COMMAND_TIMEOUT:.0f} s")
        raise refused("console.not_planned", f"there is no plan: {why}")

    async def discard(self, draft: Draft) -> None:
        """Delete the object of an expired plan, which would otherwise wait for ever."""
        run, _token = draft.ticket
        await self._withdraw(run)

    async def _withdraw(self, run: str) -> None:
        """Delete the object of an abandoned plan, unless somebody has confirmed it with kubectl meanwhile."""
        with contextlib.suppress(Denied, hw.HastewardError):
            if (await self._read_object(run))["spec"].get("confirm") == _WAIT:
                await asyncio.to_thread(self._api.delete, *_address(run))

    async def start(self, order: Order, draft: Draft, asked_by: str) -> hw.RunRecord:
        """Create the DatabaseBackup, or confirm the DatabaseRestore."""
        run, token = draft.ticket
        if token:  # only a restore has a token; its object was created when it was planned
            body = await asyncio.to_thread(self._api.patch, *_address(run), {"spec": {"confirm": token}})
        else:
            resource, namespace, _name = _address(run)
            body = await asyncio.to_thread(
                self._api.create, resource, namespace, _new_object(run, order, asked_by)
            )
        return _run_record(body)

    async def _read_object(self, run: str) -> hw.Json:
        """Return a run's Kubernetes object. Raise Denied if it is missing or outside our namespace."""
        resource, namespace, name = _address(run)
        if self._namespace in {"", namespace}:
            with contextlib.suppress(hw.ApiNotFound):
                return await asyncio.to_thread(self._api.get, resource, namespace, name)
        raise unknown("run", run)

    # -- runs ----------------------------------------------------------------------------------------------

    async def runs(self, last: int) -> list[hw.RunRecord]:
        """Return the `last` backups and restores, newest first, without unconfirmed plans."""
        records = []
        for resource in _RESOURCES.values():
            for body in await asyncio.to_thread(self._api.list, resource, self._namespace):
                if body["spec"].get("confirm") != _WAIT and not _awaits_confirmation(body):
                    records.append(_run_record(body))
        return sorted(records, key=lambda record: record.begun, reverse=True)[:last]

    def runs_command(self, run: str = "") -> str:
        """Return the kubectl command that describes this run, or lists all runs for ""."""
        if run:
            resource, namespace, name = _address(run)
            return hw.ShellCommand("kubectl", "describe", resource.plural, name, "-n", namespace)
        where = ("-n", self._namespace) if self._namespace else ("-A",)
        return hw.ShellCommand("kubectl", "get", "databasebackups,databaserestores", *where)

    async def run(self, run: str) -> hw.RunRecord:
        """Return a run's record, read from its Kubernetes object."""
        return _run_record(await self._read_object(run))

    def cancel_hint(self, run: hw.RunRecord) -> str:
        """Explain how to cancel a run by deleting its object.

        That also deletes the run's record, so the console leaves it to a person.
        """
        resource, namespace, name = _address(run.id)
        if run.command == "backup" and not run.stage:
            return "A running backup continues even if you delete its DatabaseBackup."
        limit = "started" if run.command == "backup" else "begun to change live data"
        command = hw.ShellCommand("kubectl", "delete", resource.plural, name, "-n", namespace)
        return hw.Hint(f"Deleting the object cancels the run, unless the run has {limit}:\n", command)

    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """Return output lines made from the object's status, and the next offset.

        The real log belongs to the Job, and the console may not read it.
        """
        body = await self._read_object(run)
        lines = _output_lines(_run_record(body), body)
        return lines[offset:], max(offset, len(lines))


def _address(run: str) -> tuple[hw.Resource, str, str]:
    """Split a run id such as ``restore.prod.console-1a2b`` into resource, namespace and name."""
    match run.split(".", 2):
        case [kind, namespace, name] if kind in _RESOURCES and namespace and name.strip("."):
            return _RESOURCES[kind], namespace, name
        case _:
            raise unknown("run", run)


def _new_object(run: str, order: Order, asked_by: str) -> hw.Json:
    """Return the DatabaseBackup or DatabaseRestore for an order. A restore starts unconfirmed."""
    kind, namespace, name = run.split(".", 2)
    spec: hw.Json = {"cluster": order.cluster.name, "engine": order.cluster.engine}
    if order.repository:
        spec["repository"] = order.repository.removeprefix(_SCHEME)
    if order.command == "undo":
        spec["undo"] = "latest"
    if kind == "restore":
        spec["confirm"] = _WAIT
    renamed_fields = {"database": "databases", "run": "undo"}
    for setting, value in order.values.items():
        spec[renamed_fields.get(setting, to_camel(setting))] = value
    metadata = {"name": name, "namespace": namespace, "annotations": {_ASKED_BY: asked_by}}
    return {"apiVersion": f"{_GROUP}/{_VERSION}", "kind": _KINDS[kind], "metadata": metadata, "spec": spec}


def _plan_json(status: hw.Json) -> hw.Json:
    """Convert the plan in an object's status to the JSON that ``--dry-run`` gives."""
    steps = [{"text": text, "reversal": ""} for text in status.get("steps", ())]
    replaces = status.get("replaces", ())
    notes = status.get("notes", ())
    plan = {"title": status.get("title", ""), "steps": steps, "givesUp": replaces, "notes": notes}
    return plan | {"byFile": {}, "lacks": _lacks_json(status.get("lacks", ()))}


def _lacks_json(items: Iterable[str]) -> list[hw.Json]:
    """Convert the lacks in an object's status, which have their remedy after the first line."""
    return [{"text": text, "remedy": remedy} for text, _, remedy in (item.partition("\n") for item in items)]


def _awaits_confirmation(body: hw.Json) -> bool:
    """Whether the operator has seen the object's current spec, and waits for a confirmation.

    An object that we have confirmed waits again if somebody edits it.
    """
    status = body.get("status", {})
    seen = status.get("observedGeneration") == body["metadata"].get("generation")
    return bool(seen and status.get("phase") == "AwaitingConfirmation")


def _run_record(body: hw.Json) -> hw.RunRecord:
    """Convert a DatabaseBackup or DatabaseRestore to a run record.

    An object that awaits confirmation again, as after an edit, will not go on by itself, so it counts as
    failed.
    """
    kind = body["kind"].removeprefix("Database").lower()
    metadata = body["metadata"]
    spec = body["spec"]
    status = body.get("status", {})
    phase = "Failed" if _awaits_confirmation(body) else status.get("phase", "Pending")
    state: Any = {"Succeeded": "done", "Failed": "failed"}.get(phase, "running")
    begun = datetime.fromisoformat(status.get("startTime") or metadata["creationTimestamp"])
    ended = parse_time(status.get("completionTime"))
    return hw.RunRecord(
        id=f"{kind}.{metadata['namespace']}.{metadata['name']}",
        command="undo" if spec.get("undo") else kind,
        engine=spec.get("engine", ""),
        namespace=metadata["namespace"],
        cluster=spec.get("cluster", ""),
        asked_by=metadata.get("annotations", {}).get(_ASKED_BY, ""),
        begun=begun,
        state=state,
        stage=_STAGES.get(phase, ""),
        waits_for=status.get("message" if phase == "Pending" else "wait", ""),
        seconds=(ended - begun).total_seconds() if ended else None,
    )


def _output_lines(record: hw.RunRecord, body: hw.Json) -> list[hw.Json]:
    """Imitate ``--output jsonl`` from an object's status: queued, started, and the result.

    Lines are only ever appended, so that a client's offset stays valid.
    """
    status = body.get("status", {})
    kind = record.command
    head = {"type": "step", "command": kind, "run": record.id}
    created = f"{body['kind']} {body['metadata']['name']} waits for the operator"
    lines = [head | {"ts": body["metadata"]["creationTimestamp"], "phase": "queue", "message": created}]
    if started := status.get("startTime"):
        lines.append(head | {"ts": started, "phase": kind, "message": f"started as {status.get('job')}"})
    if record.state == "running":
        return lines
    message = status.get("message", "")
    errors = [{"code": "console.failed", "message": message, "hint": ""}] if record.state == "failed" else []
    data = {
        name: status[name] for name in ("snapshot", "size", "restored", "kept", "error") if name in status
    }
    if lacks := status.get("lacks") or status.get("skipped"):  # 0.2.3 has written only the latter.
        data["lacks"] = _lacks_json(lacks)
    reasons = {condition.get("reason") for condition in status.get("conditions", ())}
    if kind == "restore":
        codes = [lacking.code for lacking in hw.LackKind if lacking.condition in reasons]
        errors += [{"code": code, "message": message, "hint": ""} for code in codes]
    if "lastCommit" in status:
        data["recovery"] = {key: status.get(key) for key in ("lastCommit", "lastCommitPosition", "expires")}
    if kind == "undo":
        # An earlier operator does not say which runs it has undone.
        data["run"], *data["tries"] = status.get("undoneRuns") or [body["spec"]["undo"]]
    data["undo"] = record.state == "done" and bool(status.get("run"))
    return [*lines, {"type": "result", "runId": status.get("run", ""), "errors": errors, "data": data}]


def _recent_backups(annotations: dict[str, str]) -> list[Backup]:
    """Return the backups in the annotation ``recent-backups``; none if it is missing or malformed."""
    try:
        return [
            Backup(
                str(row["snapshot"]),
                datetime.fromisoformat(row["time"]).astimezone(UTC),
                None if row.get("size") is None else int(row["size"]),
                "proven",
                _SCHEME + row["repository"],
            )
            for row in json.loads(annotations["recent-backups"])
        ]
    except AttributeError, KeyError, TypeError, ValueError, OverflowError:
        return []


def _cluster(key: str, row: hw.Json, reasons: Sequence[Reason], today: date) -> Cluster:
    """Convert a row of ``get status --published`` to a cluster of the overview."""
    protection = assessment.protection_by_policy(row["policy"], reasons) or _NO_POLICY
    days = _parse_days(row["annotations"].get("backup-days", ""), today)
    repositories = tuple(dict.fromkeys(backup.repository for backup in _recent_backups(row["annotations"])))
    protection = replace(
        protection,
        days=days,
        repositories=repositories,
        logs_until=parse_time(row["logsUntil"]),
        possible_loss=overview.possible_loss(row),
    )
    health = Health(row["state"], row["reason"], parse_time(row["triaged"]))
    cluster = Cluster(
        key, *overview.name_parts(row["cluster"]), row["reachable"], health, protection, tuple(reasons)
    )
    return replace(cluster, kind=row["kind"] or cluster.engine, tasks=overview.policy_tasks(row["policy"]))


def _parse_days(annotation: str, today: date) -> tuple[str, ...]:
    """Return the backup state of each of the last 30 days, oldest first.

    The annotation looks like ``2026-12-27 pp-p``: a letter for each day up to that date. Later days had no
    backup, and earlier days are unknown.
    """
    last, _, letters = annotation.partition(" ")
    try:
        since = min(DAYS, (today - date.fromisoformat(last)).days)
    except ValueError:
        return ("unknown",) * DAYS
    states = [{"p": "proven", "-": "none"}.get(letter, "unknown") for letter in letters]
    return tuple((["unknown"] * DAYS + states + ["none"] * since)[-DAYS:])
