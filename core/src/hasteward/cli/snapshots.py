"""Take from a snapshot's id what was not typed: its repository, its cluster and its kind of data.

Names alone never choose the target of a restore: another host or Kubernetes context can have the same ones.
"""

from __future__ import annotations

import platform
import re
import shlex

from hasteward.app.execution import Execution
from hasteward.app.listing import FindSnapshot
from hasteward.cli.clusters import cluster_tables, default_repository, tables_of
from hasteward.cli.inputs import Inputs
from hasteward.cli.repositories import declared_repositories, with_default_repository, with_repository
from hasteward.cli.typed import Flags, TypedCommand
from hasteward.config.resolve import Origin
from hasteward.config.tables import tables
from hasteward.domain.capability import DumpLayout
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.domain.identity import IdentityMatch, kinship
from hasteward.domain.prefix import host_name, is_place, only_switches_account
from hasteward.domain.tags import EXCLUDED, Snapshot, SnapshotType, tag_text, text_tag
from hasteward.pipelines.owner import identifiers
from hasteward.ports.host import HostRef


def with_snapshot(typed: TypedCommand) -> None:
    """Assume the flags that the id stands for. A command that lacks none reads nothing here."""
    session, verb = typed.session, typed.asked.verb
    if verb.every_setting or "backups_path" not in session.settings:
        return
    _assume_only_declared(typed)
    if typed.ids:
        _assume_from_id(typed)


def _assume_from_id(typed: TypedCommand) -> None:
    session = typed.session
    incomplete, repositories = typed.needs_cluster and _is_incomplete(typed), _repositories(typed)
    if not (incomplete or repositories[1:]):
        return
    try:
        snapshot, member = _find(typed, repositories)
    except DependencyError as error:
        if error.code == "claim.release":  # the Job of an older operator needs the flags, as before
            return
        raise
    if not incomplete:
        return
    names, settings = names_of(snapshot), session.settings
    given = [name for name in names if settings.resolved(name).origin in {Origin.FLAG, Origin.ENVIRONMENT}]
    if settings.text("cluster") and typed.changes_data and _is_placed(session):
        kind = {name: value for name, value in _kind(typed, snapshot).items() if typed.omits(name)}
        typed.assume(kind | {"engine": settings.text("engine") or snapshot.tags.engine})
    elif settings.text("cluster") not in {"", snapshot.tags.cluster}:
        return
    elif any(settings.text(name) != names[name] for name in given):
        raise InvalidInput(f"snapshot {snapshot.short_id} is of {whose(snapshot)}", code="snapshot.other")
    elif typed.changes_data:
        typed.assume(_target(typed, snapshot, member))
    else:
        typed.assume(source_flags(typed, snapshot, member))


def names_of(snapshot: Snapshot) -> Flags:
    """The flags that name its cluster."""
    return {name: getattr(snapshot.tags, name) for name in ("engine", "namespace", "cluster")}


def whose(snapshot: Snapshot) -> str:
    """Its cluster, as ``--from-cluster`` takes it."""
    return f"{snapshot.tags.engine}/{snapshot.cluster}"


def _is_placed(inputs: Inputs) -> bool:
    """Whether the settings say where the cluster is."""
    in_kubernetes = inputs.settings.text("engine") and inputs.namespace and not inputs.without_kubernetes
    return inputs.via is not None or bool(in_kubernetes)


def _is_incomplete(typed: TypedCommand) -> bool:
    session, settings = typed.session, typed.session.settings
    if not settings.text("cluster"):
        return typed.omits("cluster")
    if settings.text("cluster") in cluster_tables(settings.file, session.execution):
        return False
    if not settings.text("engine"):
        # in a namespace of Kubernetes, the engine of a target is the one that lists it
        is_listed = session.via is None and session.namespace and not session.without_kubernetes
        return not (typed.changes_data and is_listed)
    try:
        session.execution.plugins.engine(settings.text("engine")).layout(settings.options())
    except InvalidInput as error:
        return error.code == "setting.missing"
    return not session.namespace


def _assume_only_declared(typed: TypedCommand) -> None:
    """If no repository is set, take the one that `get backups` lists."""
    if typed.asked.verb.opens_repository(typed.session.settings):
        names = declared_repositories(Inputs(with_default_repository(typed), typed.session.execution))
        if len(names) == 1:
            typed.assume({"backups_path": names[0]})


def _repositories(typed: TypedCommand) -> list[Flags]:
    """Where to look: where the command would anyway, then in the other repositories of the policy or file."""
    if typed.policy_repositories:
        return [{"backups_path": location} for location in typed.policy_repositories]
    settings = typed.session.settings
    names = list(tables(settings.file, "repositories"))
    if not names or settings.resolved("backups_path").origin.is_particular:
        return [{}]
    clusters = cluster_tables(settings.file, typed.session.execution)
    first = settings.text("backups_path") or default_repository(settings, clusters)
    return [{"backups_path": name if name in names else None} for name in dict.fromkeys((first, *names))]


def _find(typed: TypedCommand, repositories: list[Flags]) -> tuple[Snapshot, str]:
    """Assume the first repository that has the snapshot. One that is lost must not hide its copy."""
    run, errors = typed.session.execution, []
    run.reuses_secrets = True
    for flags in repositories:
        typed.assume(flags)
        settings = with_repository(with_default_repository(typed))
        try:
            found: tuple[Snapshot, str] = run.perform(
                FindSnapshot(Inputs(settings, run).repository(), typed.ids[0])
            )
        except HastewardError as error:
            errors.append(error)
            if repositories[1:] and not error.code.startswith("snapshot."):
                run.warn("repository.unread", f"a repository is not searched: {error.message}")
        else:
            run.notes += (f"the snapshot is in repository {flags['backups_path']}",) if errors else ()
            return found
    typed.assume(repositories[0])
    raise errors[0]


def made_with(run: Execution, snapshot: Snapshot) -> Flags:
    """The options that the snapshot was made with, as far as they select it."""
    file, flags = snapshot.path.rpartition("/")[2], {}
    if snapshot.tags.type == SnapshotType.DIVERGED and (numbered := re.fullmatch(r"(\d+)-(.*)", file)):
        flags["instance"], file = numbered.groups()
    held = tuple(name for name in snapshot.selection if not name.startswith(EXCLUDED))
    options_of = run.plugins.engine(snapshot.tags.engine).info.options_of
    layout = DumpLayout(file, snapshot.tags.format, held, snapshot.excluded)
    return {**flags, **(options_of(layout) if options_of else {})}


def _kind(typed: TypedCommand, snapshot: Snapshot) -> Flags:
    options = made_with(typed.session.execution, snapshot)
    return {name: value for name, value in options.items() if not typed.asked.given.get(name)}


def _described(typed: TypedCommand, snapshot: Snapshot, member: str) -> Flags:
    """All that the snapshot says, and this host as the place unless it may be of Kubernetes."""
    session, flags = typed.session, _kind(typed, snapshot)
    of_a_host = snapshot.is_tree or member == str(HostRef()) or _is_of_this_host(snapshot)
    can_be_local = session.execution.plugins.engine(snapshot.tags.engine).info.via
    has_no_place = typed.settings({}).resolved("via").value is None
    if can_be_local and has_no_place and (of_a_host or session.without_kubernetes):
        flags["via"] = ""
    return flags | names_of(snapshot)


def _target_flags(typed: TypedCommand, snapshot: Snapshot, member: str) -> Flags:
    """`_described`, with the account under which a database of this host was backed up.

    The repository must not choose a program to run, so no other prefix is taken from it.
    """
    flags = _described(typed, snapshot, member)
    is_local_database = flags.get("via") == "" and snapshot.identifiers and _is_of_this_host(snapshot)
    if is_local_database and only_switches_account(member):
        return flags | {"via": member}
    return flags


def _was_taken_from(member: str, via: HostRef) -> bool:
    return member == str(via) or (bool(member) and is_place(member, via.prefix))


def _is_of_this_host(snapshot: Snapshot) -> bool:
    tags, node = snapshot.tags, platform.node()
    return tags.namespace == host_name((), node) and tags.host in {"", text_tag(node)}


def _tables(typed: TypedCommand, snapshot: Snapshot) -> list[Flags]:
    named = tables_of(typed.settings(names_of(snapshot)), typed.session.execution)
    # with --engine, --cluster would not be the name of a table
    return [{"cluster": name, "engine": None, "namespace": snapshot.tags.namespace} for name in named]


def source_flags(typed: TypedCommand, snapshot: Snapshot, member: str = "") -> Flags:
    """The flags of a command that reads the snapshot and leaves its cluster alone."""
    flags = _described(typed, snapshot, member)
    if named := _tables(typed, snapshot):
        flags.pop("via", None)
        return flags | named[0]
    return flags


def _target(typed: TypedCommand, snapshot: Snapshot, member: str) -> Flags:
    """The only table of the snapshot's cluster, or the very server or directory that it was taken from."""
    run, named = typed.session.execution, _tables(typed, snapshot)
    flags = _target_flags(typed, snapshot, member)
    if not typed.asked.given.get("from_cluster"):
        run.notes += (f"the target is {whose(snapshot)}, because snapshot {snapshot.short_id} is of it",)
        if len(named) == 1:
            return named[0] | {name: flags[name] for name in flags.keys() & {"instance"}}
        if not named and _is_source(Inputs(typed.settings(flags), run), snapshot, member):
            return flags
    raise InvalidInput(
        f"snapshot {snapshot.short_id} is of {whose(snapshot)}; say where to restore it",
        hint=restore_hint(typed, snapshot, member),
        code="restore.no_target",
    )


def _is_source(candidate: Inputs, snapshot: Snapshot, member: str) -> bool:
    run, request = candidate.execution, candidate.cluster()
    if request.cluster.name in cluster_tables(candidate.settings.file, run):
        return False  # the name stands for another cluster here
    if request.via and not (_is_of_this_host(snapshot) and _was_taken_from(member, request.via)):
        return False
    engine = run.engine(request)
    if not snapshot.identifiers:  # directories have none, but their paths say where they are
        return bool(request.via and engine.layout(request.options).selection)
    live = identifiers(engine, run.context(request), request.cluster)
    return kinship(live, snapshot.identifiers) is IdentityMatch.SAME


def restore_hint(typed: TypedCommand, snapshot: Snapshot, member: str = "") -> str:
    """The commands that restore the snapshot, each with its target."""
    if named := _tables(typed, snapshot):
        return "\n".join(map(typed.suggest, named))
    session, flags = typed.session, _target_flags(typed, snapshot, member)
    target = Inputs(typed.settings(flags | {"namespace": None}), session.execution)
    if target.via is None:
        return f"into the cluster of that name in the kubeconfig's context\n{typed.suggest(flags)}"
    if _is_of_this_host(snapshot):
        elsewhere = member and not _was_taken_from(member, target.via)
        source = f"; it was taken from {member}, so add the flags that lead there" if elsewhere else ""
        return f"into {target.via}{source}\n{typed.suggest(flags)}"
    name = session.settings.text("cluster") or snapshot.tags.cluster
    flags |= {"cluster": name, "namespace": None, "from_cluster": whose(snapshot)}
    hint = f"as a copy on {target.via}\n{typed.suggest(flags)}"
    if session.settings.file.path:
        return hint
    words = Inputs(with_default_repository(typed), session.execution).repository().words
    host = tag_text(snapshot.tags.host) or snapshot.tags.namespace
    bring_back = shlex.join(["hasteward", "config", "init", "--from-host", host, *words])
    return f"{hint}\nif this host replaces {host}\n{bring_back}"
