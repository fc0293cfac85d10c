"""Decide the next step of a DatabaseBackup or DatabaseRestore.

The decision depends only on the object and its tasks, so a new leader continues where the last has stopped.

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

from hasteward.app.output.document import stamp
from hasteward.cli.render.plain_hints import read_line
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.lacks import LackKind
from hasteward.domain.recovery.request import LATEST
from hasteward.domain.restore.skipped_objects import OBJECT_FAILED
from hasteward.domain.snapshots.gaps import SAVED_WITH_GAP, SHRUNK
from hasteward.domain.suggestion import kubectl, suggestions_in
from hasteward.domain.units import some_of
from hasteward.ports.kubernetes import Json, Resource
from hasteward_commands.gap_output import gaps_of
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.objects.authorization import KnownClusters, ObjectObstacle, authorize
from hasteward_operator.objects.models import DatabaseBackupSpec, DatabaseRestoreSpec, Phase
from hasteward_operator.outcomes import describe_success, failure_of, with_hint
from hasteward_operator.policies.kinds import BACKUPS, OBJECTS, RESTORES
from hasteward_operator.policies.objects import read
from hasteward_operator.publishing.statuses import condition
from hasteward_operator.restore_lock import TAKEN
from hasteward_operator.restore_waits import running_message

Tasks = Mapping[Task, Outcome | None]

_FINAL_PHASES = (Phase.SUCCEEDED, Phase.FAILED)
#: the fields of the status that a plan sets
_PLAN_FIELDS = ("plan", "token", "snapshot", "repository", "job")
#: the facts of a run that are fields of the status
_REPORTED_FACTS = (
    "size",
    "restored",
    "kept",
    "undoneRuns",
    "lacks",
    "skipped",
    "lastCommit",
    "lastCommitPosition",
    "savedUntil",
    "expires",
)
_MAX_MESSAGE = 2000
_ID_LENGTH = 64
_LACK_REASONS = {kind.code: kind.condition for kind in LackKind}
_PARTIAL_REASONS = {SHRUNK: "Shrunk", "backup.incomplete": "Incomplete"} | _LACK_REASONS


@dataclass(frozen=True, slots=True)
class ObjectState:
    """The phase of an object, and what follows from it.

    `reason` is one word in CamelCase. `fields` go into the status. `task` is to be queued.
    """

    phase: Phase
    reason: str
    message: str
    fields: Json = field(default_factory=dict)
    task: Task | None = None


def is_finished(body: Json) -> bool:
    """Whether a DatabaseBackup or DatabaseRestore has ended for good.

    An object that failed before its run started is tried again once its spec is edited.
    """
    status = body.get("status") or {}
    return status.get("phase") in _FINAL_PHASES and bool(status.get("startTime") or not _is_edited(body))


def state_of(
    resource: Resource, body: Json, tasks: Tasks, known: KnownClusters, repositories: Callable[[str], Json]
) -> ObjectState:
    """Decide the state of an unfinished DatabaseBackup or DatabaseRestore, and the task to queue for it.

    `tasks` were started for this object. `repositories` returns the status of a BackupRepository.
    """
    if runs := {task: outcome for task, outcome in tasks.items() if task.kind is not TaskKind.PLAN}:
        return _started_state(body, runs)
    meta = body["metadata"]
    try:
        spec = _parse_spec(resource, body)
    except InvalidInput as error:
        return ObjectState(Phase.FAILED, "Invalid", error.message)
    target = authorize(spec, meta["namespace"], known)
    if isinstance(target, ObjectObstacle):
        return ObjectState(Phase.PENDING, target.reason, target.message)
    created = datetime.fromisoformat(meta["creationTimestamp"])
    owner = f"{meta['name']}/{meta['uid']}"
    task = Task(TaskKind.BACKUP, created, target.cluster, target.repository, owner=owner)
    if isinstance(spec, DatabaseBackupSpec):
        return _backup_state(task, repositories(task.repository))
    run = replace(task, kind=TaskKind.RESTORE, values=spec.values() | {"object": owner})
    return _restore_state(body, spec, run, tasks)


def status_of(resource: Resource, body: Json, state: ObjectState, now: datetime) -> Json:
    """Return an object's whole status for a state, except the field ``run``, which the run itself writes."""
    timestamp = stamp(now.replace(microsecond=0))
    before = body.get("status") or {}
    message = state.message[:_MAX_MESSAGE]
    condition_values = {"Complete": state.phase is Phase.SUCCEEDED, "Failed": state.phase is Phase.FAILED}
    if resource == RESTORES:
        condition_values = {"Planned": "token" in state.fields} | condition_values
    status = {"phase": str(state.phase), "message": message, "observedGeneration": _generation(body)}
    if state.phase is Phase.RUNNING:
        status["startTime"] = before.get("startTime") or timestamp
    if state.phase in _FINAL_PHASES:
        status["completionTime"] = timestamp
    conditions = [
        condition(body, name, state.reason, message, now, true=true)
        for name, true in condition_values.items()
    ]
    return status | state.fields | {"conditions": conditions}


def _parse_spec(resource: Resource, body: Json) -> DatabaseBackupSpec | DatabaseRestoreSpec:
    if resource == BACKUPS:
        return read(DatabaseBackupSpec, OBJECTS[resource], body, "spec")
    return read(DatabaseRestoreSpec, OBJECTS[resource], body, "spec")


def _backup_state(task: Task, repository: Json) -> ObjectState:
    """Queue the task of a DatabaseBackup, or wait until its repository has been opened once.

    `repository` is the BackupRepository's status. A task without a repository becomes a native backup.
    """
    if not task.repository:
        return _queued_state(replace(task, kind=TaskKind.NATIVE), {})
    # the status has a snapshot count if the repository was ever opened
    if repository.get("ready") or "snapshotCount" in repository:
        return _queued_state(task, {})
    # right after an installation, the repository is still being created
    why = f": {repository['lastError']}" if repository.get("lastError") else ""
    return ObjectState(
        Phase.PENDING, "NoRepository", f"BackupRepository {task.repository} has not been opened yet{why}"
    )


def _restore_state(body: Json, spec: DatabaseRestoreSpec, run: Task, tasks: Tasks) -> ObjectState:
    """Return the next state of a DatabaseRestore: make a plan, await confirmation, or queue `run`.

    `run` is the task of the real restore, and `tasks` were started for this object. A dry run makes the plan
    and its token, which the user confirms by copying it into ``spec.confirm``.
    """
    planned = _stored_plan_fields(body)
    shown_token = planned.get("token")
    # The edit that sets `confirm` needs no new plan: if it has changed more, the run refuses the token.
    if not shown_token or (_is_edited(body) and spec.confirm != shown_token):
        values = {**run.values, "dry_run": True}
        plan = replace(run, kind=TaskKind.PLAN, owner=f"{run.owner}/{_generation(body)}", values=values)
        outcome = tasks.get(plan)
        if outcome is None:
            task = None if plan in tasks else plan
            return ObjectState(
                Phase.PLANNING, "Planning", "a dry run makes the plan", {"job": plan.name}, task
            )
        if not (outcome.succeeded and outcome.facts.get("token")):
            why = (
                "there is nothing to undo"
                if outcome.succeeded and spec.undo
                else _failure_message(plan, outcome)
            )
            return ObjectState(Phase.FAILED, "PlanFailed", why, {"job": plan.name})
        planned = _plan_fields(plan, outcome)
    needs_confirmation = planned["plan"].get("replaces") or spec.undo or spec.confirm
    if needs_confirmation and spec.confirm != planned["token"]:
        return ObjectState(
            Phase.AWAITING, "AwaitingConfirmation", _confirmation_message(body, spec, planned), planned
        )
    state = _queued_state(_pin_to_plan(run, spec, planned), planned)
    if shown_token != planned["token"]:
        return replace(state, task=None)  # the status must show the plan before the run starts
    return state


def _pin_to_plan(run: Task, spec: DatabaseRestoreSpec, planned: Json) -> Task:
    """Return the restore task with the plan's token and snapshot, so that a newer backup changes nothing."""
    values = {**run.values, "confirm": planned["token"]}
    if spec.snapshot in {"", "latest", "latest-verified"} and not spec.recovers:
        values["snapshot"] = planned.get("snapshot")
        if planned["plan"].get("lacks"):  # Only the whole listing shows the databases of other series.
            return replace(run, values=values | {"was_latest": True})
    # with the full ids of the same snapshot and its manifest, the run need not list the repository
    ids = _full_ids(planned["plan"])
    if ids and ids["snapshot"].startswith(str(values.get("snapshot"))):
        values |= ids
    return replace(run, values=values)


def _queued_state(task: Task, fields: Json) -> ObjectState:
    """Return the state Pending, which has the reconciler queue `task` and write `fields` to the status."""
    return ObjectState(
        Phase.PENDING, "Queued", f"the {task.kind} waits in the operator's queue", fields, task
    )


def _plan_fields(task: Task, outcome: Outcome) -> Json:
    """Return the status fields that show the plan of a successful dry run."""
    facts = outcome.facts
    lists = {name: list(facts.get(name) or ()) for name in ("steps", "replaces", "notes", "warnings")}
    if facts.get("lacks"):
        lists["lacks"] = list(facts["lacks"])
    subjects = {"subjects": facts["subjects"]} if facts.get("subjects") else {}
    return _task_fields(task, outcome) | {
        "plan": {"title": facts.get("title", "")} | subjects | lists | _full_ids(facts),
        "token": facts["token"],
    }


def _full_ids(plan: Mapping[str, object]) -> dict[str, str]:
    """Return a plan's snapshot and manifest ids; {} if they are missing, or a summary has shortened them.

    With the full ids, the run need not list the repository again.
    """
    ids = {name: str(plan.get(name)) for name in ("snapshot", "manifest")}
    return ids if all(len(text) == _ID_LENGTH for text in ids.values()) else {}


def _confirmation_message(body: Json, spec: DatabaseRestoreSpec, planned: Json) -> str:
    """Return the message that says what a plan replaces, with the kubectl command that confirms it."""
    meta = body["metadata"]
    plan = planned["plan"]
    wrong = "spec.confirm is not the token of this plan. " if spec.confirm else ""
    subjects = plan.get("subjects") or some_of(plan.get("replaces") or ())  # 0.2.3 has stored no subjects
    replaces = f"It replaces {subjects}. " if subjects else ""
    lacks = "It does not bring back all. " if plan.get("lacks") else ""
    change = f"""'{{"spec":{{"confirm":"{planned["token"]}"}}}}'"""
    command = kubectl(f"patch databaserestore {meta['name']} -n {meta['namespace']} --type merge -p {change}")
    return f"{wrong}{replaces}{lacks}Read status.plan, then confirm it: {command}"


def _started_state(body: Json, runs: Tasks) -> ObjectState:
    """Return the state of an object whose real run has started: Running, Succeeded or Failed."""
    task, outcome = _deciding_run(runs)
    fields = _stored_plan_fields(body) | _task_fields(task, outcome)
    if outcome is None:
        # A restore writes ``status.wait`` itself.
        if wait := (body.get("status") or {}).get("wait", ""):
            fields["wait"] = wait
        return ObjectState(Phase.RUNNING, "Running", running_message(task.kind, task.name, wait), fields)
    fields["startTime"] = stamp(outcome.begun.replace(microsecond=0))
    fields["completionTime"] = stamp(outcome.ended.replace(microsecond=0))
    if outcome.succeeded:
        return _succeeded_state(outcome, fields, describe_success(task, outcome))
    code, message = failure_of(task, outcome)
    if code in SAVED_WITH_GAP or code in _LACK_REASONS:
        restores = outcome.facts.get("missingRowsHints") or ()
        hints = "\n".join(f"on the command line, {restore}" for restore in restores)
        return _succeeded_state(outcome, fields, with_hint(message, hints), partial_code=code)
    why = _failure_message(task, outcome)
    # A restore writes ``status.run`` just before it changes live data.
    run = (body.get("status") or {}).get("run")
    if run and code != OBJECT_FAILED:
        why += (
            f". Run {run} had begun to change the cluster, so the new data may be live. It is not repeated."
            f" A DatabaseRestore with `undo: {run}` shows what can be undone"
        )
    elif task.kind is TaskKind.RESTORE:
        why += ". No live data was replaced"
    reason = "PlanChanged" if outcome.error == "gate.token" else "Failed"
    return ObjectState(Phase.FAILED, reason, why, fields | {"error": code})


def _deciding_run(runs: Tasks) -> tuple[Task, Outcome | None]:
    """Return the run that determines an object's state: a running task, or else a task that was not refused.

    Two leaders that saw different edits may each have started a task, but only one task can take the object.
    """
    for task, outcome in runs.items():
        if outcome is None:
            return task, None
    for task, outcome in runs.items():
        if outcome and outcome.error != TAKEN:
            return task, outcome
    return next(iter(runs.items()))


def _succeeded_state(outcome: Outcome, fields: Json, message: str, *, partial_code: str = "") -> ObjectState:
    """Return the state Succeeded, with the run's facts and gaps added to the status `fields`.

    `partial_code` is the error code if a backup was saved with a gap, or a restore lacks something.
    """
    reported = {name: outcome.facts[name] for name in _REPORTED_FACTS if outcome.facts.get(name)}
    fields = fields | reported
    gaps = gaps_of(outcome.facts)
    if gaps:
        fields["gaps"] = [{"id": gap.id, "code": gap.code, "message": gap.text} for gap in gaps]
    if partial_code:
        reason = _PARTIAL_REASONS.get(partial_code, "Gap")
    elif gaps:
        reason = "Gap"
        message += f", with a gap: {gaps[0].text}"
    else:
        reason = "Succeeded"
    return ObjectState(Phase.SUCCEEDED, reason, message, fields)


def _failure_message(task: Task, outcome: Outcome) -> str:
    """Return the status message, with hints, for a task that has failed or whose result is missing."""
    if outcome.succeeded:
        return f"the result of {task.name} is lost"
    hints = "\n".join(_hints(outcome))
    return with_hint(failure_of(task, outcome).message, hints).rstrip(".")


def _restore_advice(line: str, outcome: Outcome) -> str:
    """Return what a line that suggests a restore means for a DatabaseRestore; "" for other lines."""
    restores = suggestions_in(read_line(line), "restore")  # a Job reports its hint as text
    if not restores:
        return ""
    restore = restores[-1]
    purpose, is_introduced, _ = line.partition(f": {restore}")
    snapshot = "".join(restore.values("--snapshot"))
    last_flag = "".join(flag.name for flag in restore.flags.items[-1:])
    is_recovery = restore.has("--at", "--before")
    if restore.values("--at") == [LATEST] and last_flag == "--snapshot":
        return f"{purpose}: a DatabaseRestore with `at: latest` and `snapshot: {snapshot}`"
    is_alternative = bool(snapshot and is_introduced) and not is_recovery
    if is_alternative and last_flag == "--snapshot":
        return f"{purpose}: a DatabaseRestore with `snapshot: {snapshot}`"
    is_forced = is_alternative and last_flag == "--force"
    if is_forced and outcome.error == OBJECT_FAILED:
        return f"{purpose}: a DatabaseRestore with `snapshot: {snapshot}` and `skipBroken: true`"
    needs_flags = is_forced or (is_recovery and snapshot) or last_flag == "--replace-table"
    return f"on the command line: {line}" if needs_flags else ""


def _hints(outcome: Outcome) -> Iterator[str]:
    """Yield a failed run's hints for the status of a DatabaseBackup or DatabaseRestore, which has no flags.

    A suggested restore command is rewritten as a DatabaseRestore where possible. The hints of point-in-time
    recoveries are kept, and those of refusals other than our own safety checks (``gate.*``). All other hints
    are about flags, and are dropped.
    """
    is_veto = outcome.status is ExitCode.REFUSED and not outcome.error.startswith("gate.")
    is_recovery_error = outcome.error.startswith("recovery.")
    for line in outcome.hint.splitlines():
        if advice := _restore_advice(line, outcome):
            yield advice
        elif is_recovery_error and re.search(r"(^| )--\w", line) and "kubectl" not in line:
            yield f"on the command line: {line}"
        elif is_veto or is_recovery_error:
            yield line


def _task_fields(task: Task, outcome: Outcome | None) -> Json:
    """Return the status fields ``job``, ``repository`` and ``snapshot``, as far as they are known.

    Only a prefix of the snapshot's id is used, because the run's summary may have shortened the id.
    """
    snapshot = str(outcome.facts.get("snapshot") or "")[:16] if outcome else ""
    names = {"job": task.name, "repository": task.repository, "snapshot": snapshot}
    return {name: text for name, text in names.items() if text}


def _stored_plan_fields(body: Json) -> Json:
    """Return the fields that a plan has set in the object's status; {} if it has no plan yet."""
    status = body.get("status") or {}
    return {name: status[name] for name in _PLAN_FIELDS if name in status} if "plan" in status else {}


def _generation(body: Json) -> int:
    return int(body["metadata"].get("generation", 1))


def _is_edited(body: Json) -> bool:
    """Whether the object's spec has changed since its status was written."""
    return bool((body.get("status") or {}).get("observedGeneration") != _generation(body))
