"""Decide what an object does next, from the object and its tasks alone. So a new leader goes on where
another has stopped.

    DatabaseBackup    Pending -> Running -> Succeeded or Failed
    DatabaseRestore   Planning -> AwaitingConfirmation -> Pending -> Running -> Succeeded or Failed

A plan is a task with a dry run, made again for each edit. The real run is one task for the object's whole
life, and no edit counts once it has started.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from hasteward.app.document import stamp
from hasteward.app.gaps import gaps_of
from hasteward.builtin.operator.objects.models import DatabaseBackupSpec, DatabaseRestoreSpec, Phase
from hasteward.builtin.operator.objects.once import TAKEN
from hasteward.builtin.operator.objects.reach import KnownClusters, ObjectObstacle, reach
from hasteward.builtin.operator.outcomes import failure_of, result_of, with_hint
from hasteward.builtin.operator.policies.kinds import BACKUPS, OBJECTS, RESTORES
from hasteward.builtin.operator.policies.objects import read
from hasteward.builtin.operator.statuses import condition
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.gaps import SAVED_WITH_GAP, SHRUNK
from hasteward.domain.skipped import OBJECT_FAILED, OBJECTS_SKIPPED
from hasteward.domain.units import some_of
from hasteward.ports.kubernetes import Json, Resource
from hasteward.scheduling.tasks import Outcome, Task, TaskKind

Tasks = Mapping[Task, Outcome | None]

_FINAL = (Phase.SUCCEEDED, Phase.FAILED)
#: the fields of the status that a plan sets
_PLANNED = ("plan", "token", "snapshot", "repository", "job")
#: the facts of a run that are fields of the status
_REPORTED = ("size", "restored", "kept", "skipped", "lastCommit", "lastCommitPosition", "expires")
_MAX_MESSAGE = 2000
_ID_LENGTH = 64
_PARTIAL_REASONS = {SHRUNK: "Shrunk", "backup.incomplete": "Incomplete", OBJECTS_SKIPPED: "ObjectsSkipped"}


@dataclass(frozen=True, slots=True)
class ObjectState:
    """`reason` is one word in CamelCase. `fields` go into the status. `task` is to be queued."""

    phase: Phase
    reason: str
    message: str
    fields: Json = field(default_factory=dict)
    task: Task | None = None


def is_finished(body: Json) -> bool:
    """Whether the object is done for ever. One that has failed before its run can still be corrected."""
    status = body.get("status") or {}
    return status.get("phase") in _FINAL and bool(status.get("startTime") or not _is_edited(body))


def state_of(
    resource: Resource, body: Json, tasks: Tasks, known: KnownClusters, repositories: Callable[[str], Json]
) -> ObjectState:
    """The state of an object that is not finished. `tasks` are those that were started for it.
    `repositories` returns the status of a BackupRepository.
    """
    if runs := {task: outcome for task, outcome in tasks.items() if task.kind is not TaskKind.PLAN}:
        return _started(body, runs)
    meta = body["metadata"]
    try:
        spec = _spec(resource, body)
    except InvalidInput as error:
        return ObjectState(Phase.FAILED, "Invalid", error.message)
    found = reach(spec, meta["namespace"], known)
    if isinstance(found, ObjectObstacle):
        return ObjectState(Phase.PENDING, found.reason, found.message)
    created, owner = datetime.fromisoformat(meta["creationTimestamp"]), f"{meta['name']}/{meta['uid']}"
    task = Task(TaskKind.BACKUP, created, found.cluster, found.repository, owner=owner)
    if isinstance(spec, DatabaseBackupSpec):
        return _backup(task, repositories(task.repository))
    run = replace(task, kind=TaskKind.RESTORE, values=spec.values() | {"object": owner})
    return _restore(body, spec, run, tasks)


def status_of(resource: Resource, body: Json, state: ObjectState, now: datetime) -> Json:
    """The whole status, except `run`, which the run writes."""
    second, before = stamp(now.replace(microsecond=0)), body.get("status") or {}
    message = state.message[:_MAX_MESSAGE]
    holds = {"Complete": state.phase is Phase.SUCCEEDED, "Failed": state.phase is Phase.FAILED}
    if resource == RESTORES:
        holds = {"Planned": "token" in state.fields} | holds
    status = {"phase": str(state.phase), "message": message, "observedGeneration": _generation(body)}
    if state.phase is Phase.RUNNING:
        status["startTime"] = before.get("startTime") or second
    if state.phase in _FINAL:
        status["completionTime"] = second
    conditions = [
        condition(body, name, state.reason, message, now, true=true) for name, true in holds.items()
    ]
    return status | state.fields | {"conditions": conditions}


def _spec(resource: Resource, body: Json) -> DatabaseBackupSpec | DatabaseRestoreSpec:
    if resource == BACKUPS:
        return read(DatabaseBackupSpec, OBJECTS[resource], body, "spec")
    return read(DatabaseRestoreSpec, OBJECTS[resource], body, "spec")


def _backup(task: Task, repository: Json) -> ObjectState:
    if not task.repository:
        return _queued(replace(task, kind=TaskKind.NATIVE), {})
    if repository.get("ready") or "snapshotCount" in repository:
        return _queued(task, {})
    # right after an installation, the repository is still being created
    why = f": {repository['lastError']}" if repository.get("lastError") else ""
    return ObjectState(
        Phase.PENDING, "NoRepository", f"BackupRepository {task.repository} has not been opened yet{why}"
    )


def _restore(body: Json, spec: DatabaseRestoreSpec, run: Task, tasks: Tasks) -> ObjectState:
    planned = _planned(body)
    token = planned.get("token")
    # the edit that sets `confirm` needs no new plan: if it has changed more, the run refuses the token
    if not token or (_is_edited(body) and spec.confirm != token):
        values = {**run.values, "dry_run": True}
        plan = replace(run, kind=TaskKind.PLAN, owner=f"{run.owner}/{_generation(body)}", values=values)
        outcome = tasks.get(plan)
        if outcome is None:
            task = None if plan in tasks else plan
            return ObjectState(
                Phase.PLANNING, "Planning", "a dry run makes the plan", {"job": plan.name}, task
            )
        if not (outcome.succeeded and outcome.facts.get("token")):
            why = "there is nothing to undo" if outcome.succeeded and spec.undo else _failure(plan, outcome)
            return ObjectState(Phase.FAILED, "PlanFailed", why, {"job": plan.name})
        planned = _plan_of(plan, outcome)
    replaces = planned["plan"].get("replaces")
    if spec.confirm != planned["token"] and (replaces or spec.undo or spec.confirm):
        return ObjectState(Phase.AWAITING, "AwaitingConfirmation", _request(body, spec, planned), planned)
    values = {**run.values, "confirm": planned["token"]}
    if spec.snapshot in {"", "latest", "latest-verified"} and not spec.recovers:
        values["snapshot"] = planned.get("snapshot")  # a backup that was made since does not change the plan
    ids = _full_ids(planned["plan"])
    if ids and ids["snapshot"].startswith(str(values.get("snapshot"))):
        values |= ids
    state = _queued(replace(run, values=values), planned)
    # the status shows the plan before the run starts
    return state if token == planned["token"] else replace(state, task=None)


def _queued(task: Task, fields: Json) -> ObjectState:
    return ObjectState(
        Phase.PENDING, "Queued", f"the {task.kind} waits in the operator's queue", fields, task
    )


def _plan_of(task: Task, outcome: Outcome) -> Json:
    facts = outcome.facts
    lists = {name: list(facts.get(name) or ()) for name in ("steps", "replaces", "notes", "warnings")}
    return _named(task, outcome) | {
        "plan": {"title": facts.get("title", "")} | lists | _full_ids(facts),
        "token": facts["token"],
    }


def _full_ids(plan: Mapping[str, object]) -> dict[str, str]:
    """With these, the run need not list the repository again. A summary may have shortened them."""
    ids = {name: str(plan.get(name)) for name in ("snapshot", "manifest")}
    return ids if all(len(text) == _ID_LENGTH for text in ids.values()) else {}


def _request(body: Json, spec: DatabaseRestoreSpec, planned: Json) -> str:
    meta, plan = body["metadata"], planned["plan"]
    wrong = "spec.confirm is not the token of this plan. " if spec.confirm else ""
    subjects = some_of([text.partition(" (")[0] for text in plan.get("replaces") or ()])
    replaces = f"It replaces {subjects}. " if subjects else ""
    change = f"""'{{"spec":{{"confirm":"{planned["token"]}"}}}}'"""
    command = f"kubectl patch databaserestore {meta['name']} -n {meta['namespace']} --type merge -p {change}"
    return f"{wrong}{replaces}Read status.plan, then confirm it: {command}"


def _started(body: Json, runs: Tasks) -> ObjectState:
    """Two leaders that saw different edits may have started a task each. Only one can take the object."""
    task, outcome = min(runs.items(), key=lambda row: (row[1] is not None, row[1] and row[1].error == TAKEN))
    fields = _planned(body) | _named(task, outcome)
    if outcome is None:
        return ObjectState(Phase.RUNNING, "Running", f"the {task.kind} runs as {task.name}", fields)
    times = {"startTime": outcome.begun, "completionTime": outcome.ended}
    fields |= {name: stamp(time.replace(microsecond=0)) for name, time in times.items()}
    code, text = ("", result_of(task, outcome)) if outcome.succeeded else failure_of(task, outcome)
    if outcome.succeeded or code in {*SAVED_WITH_GAP, OBJECTS_SKIPPED}:
        fields |= {name: value for name in _REPORTED if (value := outcome.facts.get(name))}
        if gaps := gaps_of(outcome.facts):
            fields["gaps"] = [{"id": gap.id, "code": gap.code, "message": gap.text} for gap in gaps]
            text += "" if code else f", with a gap: {gaps[0].text}"
        reason = _PARTIAL_REASONS.get(code, "Gap") if code or gaps else "Succeeded"
        return ObjectState(Phase.SUCCEEDED, reason, text, fields)
    why = _failure(task, outcome)
    run = (body.get("status") or {}).get("run")
    if run and code != OBJECT_FAILED:
        why += (
            f". Run {run} had begun to change the cluster, so the new data may be live. It is not repeated."
            f" A DatabaseRestore with `undo: {run}` shows what can be undone"
        )
    elif task.kind is TaskKind.RESTORE:
        why += ". No live data was replaced"
    return ObjectState(
        Phase.FAILED, "PlanChanged" if outcome.error == "gate.token" else "Failed", why, fields
    )


def _failure(task: Task, outcome: Outcome) -> str:
    if outcome.succeeded:
        return f"the result of {task.name} is lost"
    return with_hint(failure_of(task, outcome)[1], "\n".join(_hints(outcome))).rstrip(".")


def _hints(outcome: Outcome) -> Iterator[str]:
    """The hints of other errors and of our own gates are about flags, which an object does not have."""
    vetoed = outcome.status is ExitCode.REFUSED and not outcome.error.startswith("gate.")
    of_recovery = outcome.error.startswith("recovery.")
    for line in outcome.hint.splitlines():
        if other := re.fullmatch(r"(to .*?): hasteward restore .* --snapshot (\w+)", line):
            yield f"{other[1]}: a DatabaseRestore with `snapshot: {other[2]}`"
        elif forced := re.fullmatch(r"(to .*?): hasteward restore .* --snapshot (\w+) --force", line):
            if outcome.error == OBJECT_FAILED:
                yield f"{forced[1]}: a DatabaseRestore with `snapshot: {forced[2]}` and `skipBroken: true`"
            else:
                yield f"on the command line: {line}"
        elif of_recovery and re.search(r"(^| )--\w", line) and "kubectl" not in line:
            yield f"on the command line: {line}"
        elif vetoed or of_recovery:
            yield line


def _named(task: Task, outcome: Outcome | None) -> Json:
    """The summary of a run may have shortened the id; its beginning still names the snapshot."""
    snapshot = str(outcome.facts.get("snapshot") or "")[:16] if outcome else ""
    names = {"job": task.name, "repository": task.repository, "snapshot": snapshot}
    return {name: text for name, text in names.items() if text}


def _planned(body: Json) -> Json:
    status = body.get("status") or {}
    return {name: status[name] for name in _PLANNED if name in status} if "plan" in status else {}


def _generation(body: Json) -> int:
    return int(body["metadata"].get("generation", 1))


def _is_edited(body: Json) -> bool:
    return bool((body.get("status") or {}).get("observedGeneration") != _generation(body))
