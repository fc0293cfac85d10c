"""Create and write the status of BackupPolicies and BackupRepositories."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime

from hasteward.app.document import stamp
from hasteward.builtin.operator.outcomes import with_hint
from hasteward.builtin.operator.policies.facts import SHOW_POLICIES, not_carried_out
from hasteward.builtin.operator.policies.kinds import status_of
from hasteward.builtin.status.reasons import UNLISTED
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes, Resource
from hasteward.scheduling.promise import STATUS
from hasteward.scheduling.verdict import Reason, breaks_promise, rank, verdict

#: the maximum length of an error, and of the message of a condition
_MAX_ERROR, _MAX_MESSAGE = 1000, 32768
#: the maximum number of objects that a status names, and of reasons that it explains
_MAX_NAMED, _MAX_EXPLAINED = 50, 10


def policy_status(
    body: Json, clusters: int, problem: str, now: datetime, reasons: Sequence[tuple[str, Reason]] = ()
) -> Json:
    """The status of a BackupPolicy with this number of clusters. `problem` is "" if it is valid. `reasons`
    are the verdicts on its clusters and repositories, with their names.
    """
    status = {"clusters": clusters, **_common(body, problem, now)}
    # the clusters that cannot be listed may have any policy
    unkept = [(name, why) for name, why in reasons if breaks_promise(why) or why.code == UNLISTED]
    texts = "; ".join(_named(name, reason.text) for name, reason in unkept[:_MAX_NAMED])
    if problem:
        # its last valid values apply only until the operator restarts
        (invalid,) = verdict([not_carried_out("policy.gone", problem, SHOW_POLICIES)], now)
        reasons = [("", invalid), *reasons]
    status["conditions"] += _condition(body, "Kept", "Broken", texts, now), _attention(body, reasons, now)
    unwritten = [{"name": name, "message": why.text} for name, why in reasons if why.about == STATUS]
    if unwritten or "unwritten" in (body.get("status") or {}):
        status["unwritten"] = unwritten[:_MAX_NAMED]
    return status


def _attention(body: Json, reasons: Sequence[tuple[str, Reason]], now: datetime) -> Json:
    """The whole verdict, a line for each reason. The worst comes first, and its code names the condition."""
    ranked = sorted(reasons, key=lambda row: rank(row[1]))
    lines = [
        _named(name, f"{why.summary} ({why.code}): {with_hint(why.text, why.hint)}; next: {why.next}")
        for name, why in ranked[:_MAX_EXPLAINED]
    ]
    if rest := ranked[_MAX_EXPLAINED:]:
        lines.append(f"and {len(rest)} more: hasteward get status -A")
    word = re.sub("[^A-Za-z]", "", ranked[0][1].code.title())[:_MAX_ERROR] if ranked else "None"
    return condition(body, "NeedsAttention", word, "\n".join(lines)[:_MAX_MESSAGE], now, true=bool(ranked))


def _named(name: str, text: str) -> str:
    return f"{name}: {text}" if name else text


def repository_status(
    body: Json, problem: str, now: datetime, found: Mapping[str, int] | None = None
) -> Json:
    """The fields of a BackupRepository's status that say whether it can be opened. `problem` is the error,
    and `found` the result of ``hasteward stats``.
    """
    status: Json = {"ready": not problem, "lastError": problem[:_MAX_ERROR]}
    if found is not None:
        names = {"snapshotCount": "backups", "totalSize": "total", "deduplicatedSize": "stored"}
        status |= {name: found[key] for name, key in names.items() if key in found}
    return status | _common(body, problem, now)


def damage_status(damage: str, at: datetime) -> Json:
    """The fields after a check that has come to a verdict. `damage` is "" if it found none."""
    return {"damage": damage[:_MAX_ERROR], "lastDamage" if damage else "lastCheck": stamp(at)}


def write(api: Kubernetes, resource: Resource, body: Json, status: Json) -> None:
    """Write these fields of the status if they have changed. Raises the Api* errors."""
    if status.items() <= (body.get("status") or {}).items():
        return
    # the object was deleted, or an old definition without a status is installed
    with suppress(ApiNotFound):
        api.patch(status_of(resource), "", str(body["metadata"]["name"]), {"status": status})


def _common(body: Json, problem: str, now: datetime) -> Json:
    generation = body["metadata"].get("generation")
    observed = {} if generation is None else {"observedGeneration": generation}
    return {"conditions": [_condition(body, "Ready", "Failed", problem, now)], **observed}


def _condition(body: Json, name: str, reason: str, problem: str, now: datetime) -> Json:
    """A condition, false for `reason` if there is a problem."""
    return condition(body, name, reason if problem else name, problem[:_MAX_ERROR], now, true=not problem)


def condition(body: Json, name: str, reason: str, message: str, now: datetime, *, true: bool) -> Json:
    """A condition for the status of an object. `lastTransitionTime` only changes with `true`."""
    status = str(true)
    conditions: list[Json] = (body.get("status") or {}).get("conditions") or []
    since = [
        one["lastTransitionTime"]
        for one in conditions
        if (one.get("type"), one.get("status")) == (name, status) and one.get("lastTransitionTime")
    ]
    return {
        "type": name,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": since[0] if since else stamp(now.replace(microsecond=0)),
    }
