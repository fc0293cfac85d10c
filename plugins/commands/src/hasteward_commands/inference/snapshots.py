"""Take from a snapshot's id what was not typed: its repository, its cluster and its kind of data.

Names alone never choose the target of a restore: another host or Kubernetes context can have the same ones.
"""

from __future__ import annotations

import platform
import re

from hasteward.app.execution import Execution
from hasteward.cli.cluster_tables import cluster_tables, default_repository
from hasteward.cli.inputs import Inputs
from hasteward.cli.typed_command import FlagValues, TypedCommand
from hasteward.config.resolve import Origin
from hasteward.config.tables import tables
from hasteward.domain.capability import DumpLayout
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.hosts.prefix import host_name, is_place, only_switches_account
from hasteward.domain.snapshots.identity import IdentityMatch, match_identity
from hasteward.domain.snapshots.tags import EXCLUDED, Snapshot, SnapshotType, tag_text, text_tag
from hasteward.domain.suggestion import Flags, Hint, Placeholder, WholeSuggestion
from hasteward.pipelines.snapshots.ownership import read_identifiers
from hasteward.ports.host import HostRef
from hasteward_commands.inference.clusters import tables_of
from hasteward_commands.inference.repositories import (
    declared_repositories,
    with_default_repository,
    with_repository,
)
from hasteward_commands.inference.snapshot_requests import FindSnapshot


def assume_from_snapshot(typed: TypedCommand) -> None:
    """Infer missing flags from the snapshot id. If no flag is missing, the repository is not read."""
    if typed.asked.verb.every_setting or "backups_path" not in typed.session.settings:
        return
    _assume_only_repository(typed)
    if typed.ids:
        _assume_from_id(typed)


def _assume_from_id(typed: TypedCommand) -> None:
    """Look up the snapshot if its repository or its cluster is not clear, and assume the missing flags."""
    incomplete = typed.needs_cluster and _is_incomplete(typed)
    repositories = _repositories_to_search(typed)
    if not incomplete and len(repositories) <= 1:
        return
    snapshot, member = _search_repositories(typed, repositories)
    if incomplete:
        _assume_cluster(typed, snapshot, member)


def _assume_cluster(typed: TypedCommand, snapshot: Snapshot, member: str) -> None:
    """Fill in the missing flags that name the cluster, from the snapshot whose id was typed.

    `member` is the pod or host that the snapshot was taken from. If the user has named and located the target
    of a restore, only the engine and its options are filled in. Otherwise nothing is inferred for a cluster
    of another name, and a contradicting engine or namespace raises InvalidInput.
    """
    session = typed.session
    settings = session.settings
    names = names_of(snapshot)
    given = [name for name in names if settings.resolved(name).origin in {Origin.FLAG, Origin.ENVIRONMENT}]
    if settings.text("cluster") and typed.changes_data and _has_location(session):
        options = _implied_options(typed, snapshot)
        missing_options = {name: value for name, value in options.items() if typed.omits(name)}
        typed.assume(missing_options | {"engine": settings.text("engine") or snapshot.tags.engine})
    elif settings.text("cluster") not in {"", snapshot.tags.cluster}:
        return  # the user has named another cluster, about which the snapshot says nothing
    elif any(settings.text(name) != names[name] for name in given):
        raise InvalidInput(
            f"snapshot {snapshot.short_id} is of {full_cluster_name(snapshot)}", code="snapshot.other"
        )
    elif typed.changes_data:
        typed.assume(_infer_target(typed, snapshot, member))
    else:
        typed.assume(source_flags(typed, snapshot, member))


def names_of(snapshot: Snapshot) -> FlagValues:
    """Return the flags that name the snapshot's cluster."""
    return {name: getattr(snapshot.tags, name) for name in ("engine", "namespace", "cluster")}


def full_cluster_name(snapshot: Snapshot) -> str:
    """Return the snapshot's cluster as ``ENGINE/NAMESPACE/NAME``, the form that ``--from-cluster`` takes."""
    return f"{snapshot.tags.engine}/{snapshot.cluster}"


def _has_location(inputs: Inputs) -> bool:
    """Return whether the settings say where the cluster is: on a host, or in a Kubernetes namespace."""
    in_kubernetes = inputs.settings.text("engine") and inputs.namespace and not inputs.without_kubernetes
    return inputs.via is not None or bool(in_kubernetes)


def _is_incomplete(typed: TypedCommand) -> bool:
    """Return whether the cluster's name, engine, options or namespace must be taken from the snapshot."""
    session = typed.session
    settings = session.settings
    if not settings.text("cluster"):
        return typed.omits("cluster")
    if settings.text("cluster") in cluster_tables(settings.file, session.execution):
        return False
    if not settings.text("engine"):
        # The engine of a restore's target in Kubernetes is discovered there, not taken from the snapshot.
        is_in_kubernetes = session.via is None and session.namespace and not session.without_kubernetes
        return not (typed.changes_data and is_in_kubernetes)
    try:
        # Called only as a test: `layout` raises if a required option, such as --db-type, is missing.
        session.execution.plugins.engine(settings.text("engine")).layout(settings.options())
    except InvalidInput as error:
        return error.code == "setting.missing"
    return not session.namespace


def _assume_only_repository(typed: TypedCommand) -> None:
    """Fill in a missing ``--backups-path`` if plugins know only one repository, like a BackupRepository."""
    if typed.asked.verb.opens_repository(typed.session.settings):
        names = declared_repositories(Inputs(with_default_repository(typed), typed.session.execution))
        if len(names) == 1:
            typed.assume({"backups_path": names[0]})


def _repositories_to_search(typed: TypedCommand) -> list[FlagValues]:
    """Return the flags that select each repository in which to look for a snapshot id, the default first.

    The others are those of the cluster's policy or of the configuration file. Empty flags, or a value of
    None, mean the repository that the settings already select.
    """
    if typed.policy_repositories:
        return [{"backups_path": location} for location in typed.policy_repositories]
    settings = typed.session.settings
    names = list(tables(settings.file, "repositories"))
    if not names or settings.resolved("backups_path").origin.is_particular:
        return [{}]
    clusters = cluster_tables(settings.file, typed.session.execution)
    first = settings.text("backups_path") or default_repository(settings, clusters)
    return [{"backups_path": name if name in names else None} for name in dict.fromkeys((first, *names))]


def _search_repositories(typed: TypedCommand, repositories: list[FlagValues]) -> tuple[Snapshot, str]:
    """Find the typed snapshot id, and make the first repository that has it the run's repository.

    Returns the snapshot, and the pod or host that it was taken from. An unreadable repository is skipped, so
    that its loss does not hide a copy. If all fail, the first error is raised.
    """
    run = typed.session.execution
    errors = []
    run.reuses_secrets = True  # the command itself must not ask for the password again
    for flags in repositories:
        typed.assume(flags)
        settings = with_repository(with_default_repository(typed))
        try:
            repository = Inputs(settings, run).repository()
            snapshot, member = run.perform(FindSnapshot(repository, typed.ids[0]))
        except HastewardError as error:
            errors.append(error)
            if len(repositories) > 1 and not error.code.startswith("snapshot."):
                run.warn("repository.unread", f"a repository is not searched: {error.message}")
        else:
            if errors:
                run.notes += (f"the snapshot is in repository {flags['backups_path']}",)
            return snapshot, member
    typed.assume(repositories[0])
    raise errors[0]


def snapshot_options(run: Execution, snapshot: Snapshot) -> FlagValues:
    """Return the flags, such as ``--db-type`` or ``--instance``, with which the snapshot was made.

    The engine derives its own options from the snapshot's file name, format and selection.
    """
    file = snapshot.path.rpartition("/")[2]
    flags: FlagValues = {}
    if snapshot.tags.type == SnapshotType.DIVERGED:
        # the file name of a diverged member's data begins with the member's number
        if numbered := re.fullmatch(r"(\d+)-(.*)", file):
            flags["instance"], file = numbered.groups()
    included = tuple(name for name in snapshot.selection if not name.startswith(EXCLUDED))
    options_of = run.plugins.engine(snapshot.tags.engine).info.options_of
    layout = DumpLayout(file, snapshot.tags.format, included, snapshot.excluded)
    if options_of:
        flags.update(options_of(layout))
    return flags


def _implied_options(typed: TypedCommand, snapshot: Snapshot) -> FlagValues:
    """Return the options that the snapshot was made with, except the options that the user has typed."""
    options = snapshot_options(typed.session.execution, snapshot)
    return {name: value for name, value in options.items() if not typed.asked.given.get(name)}


def _implied_flags(typed: TypedCommand, snapshot: Snapshot, member: str) -> FlagValues:
    """Return all flags that the snapshot implies: its cluster's names and its engine's options.

    `member` is the pod or host that it was taken from. If ``--via`` is not set, ``--via ''`` (this host) is
    added for a snapshot that was made outside Kubernetes, and on a machine without Kubernetes.
    """
    session = typed.session
    flags = _implied_options(typed, snapshot)
    made_outside_kubernetes = snapshot.is_tree or member == str(HostRef()) or _is_of_this_host(snapshot)
    engine_supports_via = session.execution.plugins.engine(snapshot.tags.engine).info.via
    via_is_unset = typed.settings({}).resolved("via").value is None
    if engine_supports_via and via_is_unset and (made_outside_kubernetes or session.without_kubernetes):
        flags["via"] = ""
    return flags | names_of(snapshot)


def _target_flags(typed: TypedCommand, snapshot: Snapshot, member: str) -> FlagValues:
    """Return the flags that restore the snapshot to where it was taken from.

    `member` is that place as the snapshot records it. For a database on this host it becomes ``--via`` if it
    only switches the user, like ``sudo -u NAME``. Any other command prefix is ignored, because whoever can
    write to the repository must not be able to choose a program that is run here.
    """
    flags = _implied_flags(typed, snapshot, member)
    if flags.get("via") == "" and is_account_prefix(snapshot, member):
        return flags | {"via": member}
    return flags


def is_account_prefix(snapshot: Snapshot, member: str) -> bool:
    """Return whether `member`, the source of a database's snapshot, is another account of this host."""
    is_database = bool(snapshot.identifiers) and not is_of_machine(snapshot.identifiers)
    return is_database and _is_of_this_host(snapshot) and only_switches_account(member)


def _was_taken_from(member: str, via: HostRef) -> bool:
    """Return whether `member`, the source that a snapshot records, is the place that `via` leads to."""
    return member == str(via) or (bool(member) and is_place(member, via.prefix))


def _is_of_this_host(snapshot: Snapshot) -> bool:
    """Return whether the snapshot holds this machine's data. On a host, the namespace is the host's name."""
    tags = snapshot.tags
    node = platform.node()
    return tags.namespace == host_name((), node) and tags.host in {"", text_tag(node)}


def _table_flags(typed: TypedCommand, snapshot: Snapshot) -> list[FlagValues]:
    """Return, for each ``[clusters.NAME]`` that fits the snapshot's cluster, the flags that select it."""
    named = tables_of(typed.settings(names_of(snapshot)), typed.session.execution)
    # with --engine, --cluster would not be the name of a table
    return [{"cluster": name, "engine": None, "namespace": snapshot.tags.namespace} for name in named]


def source_flags(typed: TypedCommand, snapshot: Snapshot, member: str = "") -> FlagValues:
    """Return the flags that name the snapshot's cluster, for a command that only reads the snapshot.

    A configured cluster is named by its table, which also supplies `via`. `member` is the pod or host that
    the snapshot was taken from, "" if unknown.
    """
    flags = _implied_flags(typed, snapshot, member)
    if configured := _table_flags(typed, snapshot):
        flags.pop("via", None)
        return flags | configured[0]
    return flags


def _infer_target(typed: TypedCommand, snapshot: Snapshot, member: str) -> FlagValues:
    """Return the flags for the target of a restore that names only a snapshot.

    The target is the only configured cluster that fits the snapshot. If none fits, it is the very server or
    directory (`member`) that the snapshot was taken from. In any other case, and with ``--from-cluster``,
    InvalidInput is raised: equal names alone could select the wrong server.
    """
    run = typed.session.execution
    configured_targets = _table_flags(typed, snapshot)
    flags = _target_flags(typed, snapshot, member)
    if not typed.asked.given.get("from_cluster"):
        run.notes += (
            f"the target is {full_cluster_name(snapshot)}, because snapshot {snapshot.short_id} is of it",
        )
        if len(configured_targets) == 1:
            instance = {"instance": flags["instance"]} if "instance" in flags else {}
            return configured_targets[0] | instance
        if not configured_targets and _is_source(Inputs(typed.settings(flags), run), snapshot, member):
            return flags
    raise InvalidInput(
        f"snapshot {snapshot.short_id} is of {full_cluster_name(snapshot)}; say where to restore it",
        hint=restore_hint(typed, snapshot, member),
        code="restore.no_target",
    )


def _is_source(candidate: Inputs, snapshot: Snapshot, member: str) -> bool:
    """Return whether `candidate` is provably the server or directory that the snapshot was taken from.

    Only then may a restore choose it as the target by itself. `member` is the place that the snapshot
    records. A server is asked for its identifiers, which must match the snapshot's.
    """
    run = candidate.execution
    request = candidate.cluster()
    if request.cluster.name in cluster_tables(candidate.settings.file, run):
        return False  # the name stands for another cluster here
    if request.via and not (_is_of_this_host(snapshot) and _was_taken_from(member, request.via)):
        return False
    engine = run.engine(request)
    if not snapshot.identifiers:  # directories have none, but their paths say where they are
        return bool(request.via and engine.layout(request.options).selection)
    live = read_identifiers(engine, run.context(request), request.cluster)
    return match_identity(live, snapshot.identifiers) is IdentityMatch.SAME


def restore_hint(typed: TypedCommand, snapshot: Snapshot, member: str = "") -> str:
    """Return a hint with commands that restore the snapshot, one for each plausible target.

    The first that applies is offered: the configured clusters that fit, the cluster of that name in
    Kubernetes, the original place on this host, or a copy of another host's data. `member` is the pod or host
    that the snapshot was taken from, "" if unknown.
    """
    if configured_targets := _table_flags(typed, snapshot):
        return Hint.of_lines(map(typed.suggest, configured_targets))
    session = typed.session
    flags = _target_flags(typed, snapshot, member)
    target = Inputs(typed.settings(flags | {"namespace": None}), session.execution)
    if target.via is None:
        return Hint("into the cluster of that name in the kubeconfig's context\n", typed.suggest(flags))
    if _is_of_this_host(snapshot):
        if member and not _was_taken_from(member, target.via):
            # No command to paste: as it stands, it would restore into another server than the backup's.
            template = typed.suggest(flags | {"via": Placeholder("PREFIX")})
            return Hint(f"it was taken from {member}, so give the flags that lead there: ", template)
        return Hint(f"into {target.via}\n", typed.suggest(flags))
    name = session.settings.text("cluster") or snapshot.tags.cluster
    flags |= {"cluster": name, "namespace": None, "from_cluster": full_cluster_name(snapshot)}
    hint = Hint(f"as a copy on {target.via}\n", typed.suggest(flags))
    if session.settings.file.path:
        return hint
    repository_flags = Inputs(with_default_repository(typed), session.execution).repository().words
    host = tag_text(snapshot.tags.host) or snapshot.tags.namespace
    init_command = WholeSuggestion("config init", Flags(from_host=host), Flags.of_words(repository_flags))
    return Hint(hint, f"\nif this host replaces {host}\n", init_command)
