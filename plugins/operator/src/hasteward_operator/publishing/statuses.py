"""Create and write the status of BackupPolicies and BackupRepositories."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime

from hasteward.app.output.document import stamp
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes, Resource
from hasteward_commands.status.reasons import UNLISTED
from hasteward_monitoring.scheduling.attention import Reason, attention_reasons, breaks_promise, rank
from hasteward_monitoring.scheduling.promise import STATUS
from hasteward_operator.outcomes import with_hint
from hasteward_operator.policies.facts import SHOW_POLICIES, not_carried_out
from hasteward_operator.policies.kinds import status_of

#: the maximum length of an error, and of the message of a condition
_MAX_ERROR = 1000
_MAX_MESSAGE = 32768
#: the maximum number of objects that a status names, and of reasons that it explains
_MAX_NAMED = 50
_MAX_EXPLAINED = 10


def policy_status(
    body: Json, clusters: int, problem: str, now: datetime, reasons: Sequence[tuple[str, Reason]] = ()
) -> Json:
    """Return the status of the BackupPolicy `body`, with the conditions Ready, Kept and NeedsAttention.

    Ready means that the policy is valid (`problem` is ""), and Kept that the work it schedules is done in
    time. `clusters` is the number of its clusters. `reasons` say why its clusters and repositories need
    attention, each with the name of the cluster or repository.
    """
    status = {"clusters": clusters, **_ready_fields(body, problem, now)}
    # the clusters that cannot be listed may have any policy
    unkept = [(name, why) for name, why in reasons if breaks_promise(why) or why.code == UNLISTED]
    texts = "; ".join(_with_name(name, reason.text) for name, reason in unkept[:_MAX_NAMED])
    if problem:
        # the policy's last valid values apply only until the operator restarts
        (invalid,) = attention_reasons([not_carried_out("policy.gone", problem, SHOW_POLICIES)], now)
        reasons = [("", invalid), *reasons]
    status["conditions"].append(_true_unless_problem(body, "Kept", reason="Broken", problem=texts, now=now))
    status["conditions"].append(_attention_condition(body, reasons, now))
    # the clusters and repositories to whose own objects the operator cannot write
    unwritten = [{"name": name, "message": why.text} for name, why in reasons if why.about == STATUS]
    if unwritten or "unwritten" in (body.get("status") or {}):
        status["unwritten"] = unwritten[:_MAX_NAMED]
    return status


def _attention_condition(body: Json, reasons: Sequence[tuple[str, Reason]], now: datetime) -> Json:
    """Return the condition NeedsAttention, with a line for each reason, the most serious first.

    The code of the first reason, in CamelCase, becomes the condition's ``reason``.
    """
    ranked = sorted(reasons, key=lambda row: rank(row[1]))
    lines = [
        _with_name(name, f"{why.summary} ({why.code}): {with_hint(why.text, why.hint)}; next: {why.next}")
        for name, why in ranked[:_MAX_EXPLAINED]
    ]
    if rest := ranked[_MAX_EXPLAINED:]:
        lines.append(Hint(f"and {len(rest)} more: ", Suggestion("get status", all_namespaces=True)))
    reason = "None"
    if ranked:
        _, most_serious = ranked[0]
        reason = re.sub("[^A-Za-z]", "", most_serious.code.title())[:_MAX_ERROR]
    message = "\n".join(lines)[:_MAX_MESSAGE]
    return condition(body, "NeedsAttention", reason, message, now, true=bool(ranked))


def _with_name(name: str, text: str) -> str:
    return f"{name}: {text}" if name else text


def repository_status(
    body: Json, problem: str, now: datetime, stats: Mapping[str, int] | None = None
) -> Json:
    """Return the status fields that say whether a BackupRepository can be opened, and how large it is.

    `problem` is the error, or "". `stats` is the result of ``hasteward stats``, if it has run.
    """
    status: Json = {"ready": not problem, "lastError": problem[:_MAX_ERROR]}
    if stats is not None:
        names = {"snapshotCount": "backups", "totalSize": "total", "deduplicatedSize": "stored"}
        status |= {name: stats[key] for name, key in names.items() if key in stats}
    return status | _ready_fields(body, problem, now)


def damage_status(damage: str, at: datetime) -> Json:
    """Return a BackupRepository's status fields after a check. `damage` is "" if it has found none."""
    time_field = "lastDamage" if damage else "lastCheck"
    return {"damage": damage[:_MAX_ERROR], time_field: stamp(at)}


def write_status(api: Kubernetes, resource: Resource, body: Json, status: Json) -> None:
    """Patch those fields in `status` into the status of the object `body` that it does not have yet.

    Raises the Api* errors.
    """
    current = (body.get("status") or {}).items()
    changed = {name: value for name, value in status.items() if (name, value) not in current}
    if not changed:
        return
    # the object was deleted, or an old definition without a status is installed
    with suppress(ApiNotFound):
        api.patch(status_of(resource), "", str(body["metadata"]["name"]), {"status": changed})


def _ready_fields(body: Json, problem: str, now: datetime) -> Json:
    """Return the condition Ready and ``observedGeneration`` for a BackupPolicy or BackupRepository.

    The object `body` is ready if `problem` is "".
    """
    generation = body["metadata"].get("generation")
    observed = {} if generation is None else {"observedGeneration": generation}
    ready = _true_unless_problem(body, "Ready", reason="Failed", problem=problem, now=now)
    return {"conditions": [ready], **observed}


def _true_unless_problem(body: Json, name: str, reason: str, problem: str, now: datetime) -> Json:
    """Return the condition `name`: true if `problem` is "", otherwise false with `reason` and the problem."""
    return condition(body, name, reason if problem else name, problem[:_MAX_ERROR], now, true=not problem)


def condition(body: Json, name: str, reason: str, message: str, now: datetime, *, true: bool) -> Json:
    """Return the Kubernetes condition `name` for the object `body`, with `true` as its status.

    If the object already has the condition with that status, its ``lastTransitionTime`` is kept.
    """
    status = str(true)
    conditions: list[Json] = (body.get("status") or {}).get("conditions") or []
    since = [
        existing["lastTransitionTime"]
        for existing in conditions
        if (existing.get("type"), existing.get("status")) == (name, status)
        and existing.get("lastTransitionTime")
    ]
    return {
        "type": name,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": since[0] if since else stamp(now.replace(microsecond=0)),
    }
