"""When a command finds no backup, name similar backups and suggest the command for the closest match.

Only the command line does this. What the operator reports is read by the owners of one namespace, who must
not learn of the others.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from difflib import SequenceMatcher
from functools import cache

from hasteward.cli import termination_message
from hasteward.cli.command import Answer
from hasteward.cli.inputs import Inputs
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.typed_command import TypedCommand
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter, SnapshotType
from hasteward.domain.suggestion import Hint, Placeholder
from hasteward.domain.units import some_of
from hasteward.ports.host import HostRef
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.inference.repositories import with_default_repository, with_repository
from hasteward_commands.inference.snapshot_requests import FindSnapshot, ListSnapshots
from hasteward_commands.inference.snapshots import (
    full_cluster_name,
    is_account_prefix,
    names_of,
    restore_hint,
    source_flags,
)

#: from this similarity on, an id is taken to be mistyped
_SIMILAR = 0.75


def describe_similar_backups(typed: TypedCommand, *, unknown_cluster: bool = False) -> tuple[str, str]:
    """For a command that found no backup, return a phrase such as "has backups of X", and a hint.

    Both may be "". With `unknown_cluster` (the cluster is not configured), the phrase is given even if
    backups match the typed names. Nothing is revealed in a Kubernetes Job or for the operator's ``--object``,
    because their readers must not learn of other namespaces.
    """
    if not _may_reveal_backups(typed):
        return "", ""
    with suppress(HastewardError):  # a failure here must not replace the command's own error
        wanted = _requested_filter(typed)
        listed = _nearest_first(typed, wanted)
        if listed and typed.ids:
            return _explain_snapshot_id(typed, listed, wanted)
        if listed and (unknown_cluster or not any(map(wanted.matches, listed))):
            clusters = some_of(list(dict.fromkeys(map(full_cluster_name, listed))))
            return f"has backups of {clusters}", _suggest_command(typed, listed)
        return _name_foreign_snapshot(typed, list(filter(wanted.matches, listed)))
    return "", ""


def _name_foreign_snapshot(typed: TypedCommand, matching: Sequence[Snapshot]) -> tuple[str, str]:
    """Return a phrase and a hint if the cluster has only imports or another tool's backups."""
    backups = [snapshot for snapshot in matching if snapshot.tags.type == SnapshotType.BACKUP]
    candidates = backups + [snapshot for snapshot in matching if snapshot.is_imported]
    has_own_backup = any(snapshot.tags.proof for snapshot in backups)
    if has_own_backup or not candidates or "snapshot" not in typed.session.settings:
        return "", ""
    newest = max(candidates, key=lambda snapshot: snapshot.time)
    phrase = (
        f"has dumps of another tool, which only their id selects; the newest is {describe_snapshot(newest)}"
    )
    return phrase, typed.suggest({"snapshot": newest.short_id})


def suggest_via(typed: TypedCommand) -> str:
    """Return a hint for a command that lacks only ``--via``: the prefix of the cluster's last backup.

    For a cluster without backups, this host is suggested.
    """
    snapshot = None
    if _may_reveal_backups(typed) and "backups_path" in typed.session.settings:
        with suppress(HastewardError):  # a failure here must not replace the command's own error
            wanted = _requested_filter(typed)
            snapshot = next(filter(wanted.matches, _nearest_first(typed, wanted)), None)
    member = _source_of(typed, snapshot) if snapshot else ""
    if snapshot and is_account_prefix(snapshot, member):
        return Hint(f"its last backup was taken through {member}\n", typed.suggest({"via": member}))
    if member not in {"", str(HostRef())}:
        return Hint(
            f"its last backup was taken from {member}: ", typed.suggest({"via": Placeholder("PREFIX")})
        )
    return typed.suggest({"via": ""})


def _may_reveal_backups(typed: TypedCommand) -> bool:
    return not (typed.environ.get(termination_message.VARIABLE) or typed.asked.given.get("object"))


def _repository(typed: TypedCommand) -> RepositoryRequest:
    run = typed.session.execution
    run.reuses_secrets = True  # do not ask for the password a second time
    return Inputs(with_repository(with_default_repository(typed)), run).repository()


def _nearest_first(typed: TypedCommand, wanted: SnapshotFilter) -> list[Snapshot]:
    """List the repository's snapshots, the most similar to `wanted` first."""
    listed = typed.session.execution.perform(ListSnapshots(_repository(typed)))
    return sorted(listed, key=lambda snapshot: _distance(wanted, snapshot))


def _source_of(typed: TypedCommand, snapshot: Snapshot) -> str:
    """Return the place that a snapshot was taken from; "" if it is unknown, or cannot be a ``--via``."""
    run = typed.session.execution
    engine = run.plugins.engines.get(snapshot.tags.engine)
    if engine and engine.info.via:
        with suppress(HastewardError):
            _snapshot, member = run.perform(FindSnapshot(_repository(typed), snapshot.id))
            return str(member)
    return ""


def with_similar_backups(typed: TypedCommand, answer: Answer) -> Answer:
    """Extend the text of an empty listing with the clusters that its filter has left out."""
    if _requested_filter(typed) == SnapshotFilter():
        return answer
    others, hint = describe_similar_backups(typed)
    more = [f"The repository {others}.", *indented_hint(hint)] if others else []
    return replace(answer, human=lambda data, paint: [*answer.human(data, paint), *more])


def _requested_filter(typed: TypedCommand) -> SnapshotFilter:
    """Return the filter for the backups that the command asks for; ``--from-cluster`` takes precedence."""
    inputs = typed.session
    engine, namespace, cluster, source = (
        inputs.settings.text(name) if name in inputs.settings else ""
        for name in ("engine", "namespace", "cluster", "from_cluster")
    )
    if source and engine:
        other = ClusterRef.parse(source, engine)
        return SnapshotFilter(other.engine, other.namespace, other.name)
    return SnapshotFilter(engine.lower(), inputs.namespace if typed.needs_cluster else namespace, cluster)


@cache
def _similarity(typed: str, known: str) -> float:
    return SequenceMatcher(None, typed.lower(), known).ratio()


def _distance(wanted: SnapshotFilter, snapshot: Snapshot) -> tuple[float, ...]:
    """Return a sort key that puts the snapshots first that are most similar to `wanted`."""
    tags = snapshot.tags
    return (
        -_similarity(wanted.cluster, tags.cluster),
        -_similarity(wanted.namespace, tags.namespace),
        wanted.engine != tags.engine,
        tags.type != SnapshotType.BACKUP,
    )


def _explain_snapshot_id(
    typed: TypedCommand, listed: Sequence[Snapshot], wanted: SnapshotFilter
) -> tuple[str, str]:
    """Return a phrase and a hint for a command whose snapshot id was not accepted.

    A mistyped id gets the corrected command, and an unknown id a list of snapshots. If the id exists but
    belongs to another cluster, the hint addresses that cluster.
    """
    for word in typed.ids:
        best = max(listed, key=lambda snapshot: _similarity(word, snapshot.id[: len(word)]))
        if best.id.startswith(word):
            continue
        if _similarity(word, best.id[: len(word)]) < _SIMILAR:
            names = [f"{snapshot.short_id} ({snapshot.cluster})" for snapshot in listed]
            return f"has {some_of(names)}", ""
        ids = tuple(best.short_id if other == word else other for other in typed.session.words("snapshot"))
        asked = replace(typed.asked, arguments={**typed.asked.arguments, "snapshot": ids})
        command = replace(typed, asked=asked).suggest({"snapshot": best.short_id})
        return f"has {describe_snapshot(best)}, of {full_cluster_name(best)}", command
    hint = "" if wanted.matches(best) else _suggest_command(typed, [best])
    return "", hint


def _suggest_command(typed: TypedCommand, nearest: Sequence[Snapshot]) -> str:
    """Return a hint that corrects the typed command, so that it finds one of the `nearest` snapshots.

    `nearest` is sorted by similarity to what was typed, and normally the first snapshot's cluster is
    suggested. A restore with a valid target keeps that target instead, and gets ``--from-cluster`` for the
    first backup whose format and selection fit it.
    """
    session = typed.session
    if not typed.needs_cluster:
        return typed.suggest(names_of(nearest[0]) | {"dry_run": True})
    if "from_cluster" not in session.settings:  # not a restore
        return _suggest_source(typed, nearest[0])
    try:
        target = session.cluster()
        layout = session.execution.engine(target).layout(target.options)
    except InvalidInput:
        return restore_hint(typed, nearest[0], _source_of(typed, nearest[0]))
    if target.via is None and session.without_kubernetes:
        return restore_hint(typed, nearest[0], _source_of(typed, nearest[0]))
    same_selection = SnapshotFilter(type=SnapshotType.BACKUP, selection=layout.selection)
    for snapshot in nearest:
        if layout.reads(snapshot.tags.format) and same_selection.matches(snapshot):
            is_own = full_cluster_name(snapshot) == str(target.cluster)
            command = typed.suggest({"from_cluster": None if is_own else full_cluster_name(snapshot)})
            return Hint(f"to put the data of {full_cluster_name(snapshot)} into {target.cluster}\n", command)
    return f"only data of the same kind, or of the same directories, goes into {target.cluster}"


def _suggest_source(typed: TypedCommand, snapshot: Snapshot) -> str:
    """Return the typed command for the snapshot's cluster, as the account that has taken the snapshot."""
    flags = source_flags(typed, snapshot)
    if flags.get("via") == "" and typed.asked.verb.reaches_cluster:
        member = _source_of(typed, snapshot)
        if is_account_prefix(snapshot, member):
            flags["via"] = member
    return typed.suggest(flags)
