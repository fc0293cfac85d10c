"""``hasteward restore``."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Command, Verbosity, Work
from hasteward.cli.parsing.global_flags import HARMLESS_FLAGS
from hasteward.cli.shared import CLUSTER, CONFIRM, DATABASE, INSTANCE, PART, REPOSITORY, SNAPSHOT, TABLE, YES
from hasteward.cli.shared.output import is_verbose
from hasteward.config.setting import Kind, Setting, lasting, per_run
from hasteward.domain.errors import ExitCode
from hasteward_commands.backup.command import METHOD, require_dump
from hasteward_commands.scratch_settings import SCRATCH, scratch_options

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.context import RestoreOptions
    from hasteward_commands.restore.request import RestoreRequest
    from hasteward_pitr.port import RecoveryTarget

_FULL_ID = "[0-9a-f]{64}"

AT = per_run(
    "at",
    Kind.TEXT,
    "Point in time to recover from the WAL or binlog, such as 14:31, '10 minutes ago' or '2026-12-29"
    " 14:31:05 UTC'. `latest` is the end of the logs.",
    metavar="TIME",
)
BEFORE = per_run(
    "before_change",
    Kind.TEXT,
    "Recover to just before this transaction. `hasteward get changes` lists the ids.",
    metavar="ID",
    spelled="--before",
)
KEEP_SERVER = per_run(
    "keep_server",
    Kind.BOOLEAN,
    "With --at or --before: leave the recovered server running, and restore only what --database names.",
)
FROM_CLUSTER = per_run(
    "from_cluster",
    Kind.TEXT,
    "Restore a backup of this other cluster, given as [ENGINE/]NAMESPACE/CLUSTER.",
    metavar="CLUSTER",
)
ORIGINAL_IS_GONE = per_run(
    "original_is_gone",
    Kind.BOOLEAN,
    "Confirm that the server that was backed up is permanently gone, so that its database events, jobs and"
    " subscriptions may run here.",
)
AS = per_run(
    "as",
    Kind.TEXT,
    "Restore the database or table under this new name. Nothing is replaced.",
    metavar="NAME",
)
REPLACE_TABLE = per_run(
    "replace_table",
    Kind.BOOLEAN,
    "Replace all rows of the existing --table, later writes too. No safety check is overridden.",
)
OWNER = per_run(
    "new_owner",
    Kind.TEXT,
    "PostgreSQL: give the restored databases and their objects to this existing role. The backup's logins and"
    " passwords are not restored.",
    metavar="ROLE",
    spelled="--owner",
)
KEEP_OLD = Setting(
    "keep_old",
    Kind.BOOLEAN,
    "Keep a pre-restore copy of the replaced data, so that the restore can be undone.",
    default=True,
    negated=True,
)
AS_SUPERUSER = per_run(
    "as_superuser",
    Kind.BOOLEAN,
    "Load the dump with superuser privileges. Only safe if you trust everybody who could write to the"
    " source.",
)
SKIP_BROKEN = per_run(
    "skip_broken",
    Kind.BOOLEAN,
    "Skip and list the indexes, constraints and views that cannot be created. No safety check is overridden.",
)
PARALLEL = lasting(
    "restore_sessions",
    Kind.INTEGER,
    "Number of parallel sessions that load an SQL backup. By default, or with 0, it depends on the server's"
    " cores, memory and free connections, and is halved if the server is in use.",
    metavar="N",
    spelled="--parallel",
)
OBJECT = per_run(
    "object",
    Kind.TEXT,
    "Set by the operator: the DatabaseRestore that this run belongs to. Each runs at most once.",
    metavar="NAME/UID",
    form="[a-z0-9.-]+/[0-9a-f-]+",
    internal=True,
)
MANIFEST = per_run(
    "manifest",
    Kind.TEXT,
    "Set by the operator: the full id of the snapshot's manifest. If --snapshot is a full id too, hasteward"
    " does not list the snapshots, and so cannot warn of known damage.",
    metavar="ID",
    form=_FULL_ID,
    internal=True,
)
WAS_LATEST = per_run(
    "was_latest",
    Kind.BOOLEAN,
    "Set by the operator: a plan for `latest` has chosen --snapshot. The restore then lacks the databases"
    " that only other backups hold, as that plan does.",
    internal=True,
)
#: settings that a command to repeat this restore needs, in addition to those that lead to the cluster
_REPEATED = (
    *REPOSITORY,
    INSTANCE,
    FROM_CLUSTER,
    ORIGINAL_IS_GONE,
    TABLE,
    REPLACE_TABLE,
    AS,
    OWNER,
    KEEP_OLD,
    AS_SUPERUSER,
    SKIP_BROKEN,
    PARALLEL,
)


def _flag_value(inputs: Inputs, setting: Setting) -> str:
    """Return the setting's value if it was given on the command line, otherwise ""."""
    return "".join(inputs.typed(setting.name))


def recovery_target(inputs: Inputs, at: str, before: str) -> RecoveryTarget:
    """Return the target that the values of ``--at`` and ``--before`` name."""
    from hasteward_pitr.port import RecoveryTarget

    is_latest = at.strip().lower() == "latest"
    time = inputs.moment(AT.name) if at and not is_latest else None
    return RecoveryTarget(time, before.strip(), is_latest)


def _request_factory(inputs: Inputs) -> Callable[..., RestoreRequest]:
    """Return the request's constructor: for a point in time if a flag asks for that, else for a snapshot."""
    from hasteward_commands.restore.request import RestoreRequest

    settings = inputs.settings
    at = _flag_value(inputs, AT)
    before = _flag_value(inputs, BEFORE)
    if not (at or before or settings.flag(KEEP_SERVER.name)):
        require_dump(settings)
        return RestoreRequest

    from hasteward_commands.restore.point_in_time import PointInTimeRequest

    return partial(
        PointInTimeRequest,
        target=recovery_target(inputs, at, before),
        keep_server=settings.flag(KEEP_SERVER.name),
    )


def _restore_options(inputs: Inputs, engine: str) -> RestoreOptions:
    """Collect the options of the restore. `engine` is the default engine of ``--from-cluster``."""
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.context import RestoreOptions, TakeoverOptions

    settings = inputs.settings
    source = _flag_value(inputs, FROM_CLUSTER)
    table = _flag_value(inputs, TABLE)
    rename = _flag_value(inputs, AS)
    options_class = TakeoverOptions if settings.flag(ORIGINAL_IS_GONE.name) else RestoreOptions
    return options_class(
        instance=settings.integer("instance"),
        databases=inputs.typed(DATABASE.name),
        keep_old=settings.flag("keep_old"),
        force=settings.flag("force"),
        as_superuser=settings.flag("as_superuser"),
        rename=rename,
        table=table,
        from_cluster=ClusterRef.parse(source, engine) if source else None,
        force_is_inherited=settings.flag("force") and not inputs.typed("force"),
        skip_broken=settings.flag(SKIP_BROKEN.name),
        replace_table=settings.flag(REPLACE_TABLE.name),
        owner=_flag_value(inputs, OWNER),
    )


def _without(flags: tuple[str, ...], flag: str) -> tuple[str, ...]:
    """Return the words of a command line without a flag and its value."""
    if flag not in flags:
        return flags
    position = flags.index(flag)
    return flags[:position] + flags[position + 2 :]


def _work(inputs: Inputs) -> Work:
    """Build the request to restore a snapshot or a point in time."""
    from hasteward.domain.snapshots.selection import WHOLE
    from hasteward_commands.restore.request import RestoreRequest
    from hasteward_commands.restore.text import restore

    settings = inputs.settings
    make_request = _request_factory(inputs)
    cluster = replace(inputs.cluster(), selection=inputs.configured_selection())
    options = _restore_options(inputs, cluster.cluster.engine)
    repeated_names = [setting.name for setting in _REPEATED]
    if options.databases:
        repeated_names.append(DATABASE.name)
    flags = inputs.flags(*repeated_names)
    if make_request is not RestoreRequest:
        # It belongs to the moment: a suggested restore of a dump must not have it.
        flags = _without(flags, "--into")
    # The selection in this cluster's table says nothing about the backups of another cluster.
    selection = WHOLE if options.from_cluster else inputs.selection()
    repository = inputs.repository()
    ids = (settings.text("snapshot"), settings.text(MANIFEST.name))
    if all(re.fullmatch(_FULL_ID, text) for text in ids):
        # With both full ids, the other snapshots need not be listed.
        repository = replace(repository, needed=ids)
    request = make_request(
        cluster=cluster,
        repository=repository,
        snapshot=settings.text("snapshot"),
        options=options,
        flags=flags,
        selection=selection,
        owner=settings.text(OBJECT.name),
        was_latest=settings.flag(WAS_LATEST.name),
        scratch=scratch_options(settings),
    )
    text = partial(restore, has_triage=inputs.has_triage(cluster), verbose=is_verbose(settings))
    return Work(request, text, verbosity=Verbosity.CHANGES)


COMMAND = Command(
    _work,
    "A restore loads the backup next to the live data, checks it, and only then swaps it in. `hasteward"
    " undo` brings back the replaced data.",
    settings=(
        SNAPSHOT,
        AT,
        BEFORE,
        KEEP_SERVER,
        FROM_CLUSTER,
        ORIGINAL_IS_GONE,
        *PART,
        TABLE,
        REPLACE_TABLE,
        AS,
        OWNER,
        KEEP_OLD,
        AS_SUPERUSER,
        SKIP_BROKEN,
        PARALLEL,
        *SCRATCH,
        METHOD,
        YES,
        CONFIRM,
        OBJECT,
        MANIFEST,
        WAS_LATEST,
        *CLUSTER,
        *REPOSITORY,
    ),
    exit_codes={
        **WORK_CODES,
        ExitCode.PARTIAL: "restored, but something is lacking, which the result lists",
        ExitCode.UNPROVEN: "the stored data does not match its checksums",
    },
    notes={
        "cluster": "Cluster to restore into.",
        "snapshot": "Snapshot id, `latest`, or `latest-verified` (the newest that passed a restore test).",
        "programs": "With --at, --before or another tool's snapshot: directory of the database binaries on"
        " the host of the scratch server.",
        "scratch_namespace": "For binary logs or another tool's snapshot in Kubernetes: namespace for the pod"
        " of the scratch server.",
        "dry_run": "Check and print the plan, but change nothing.",
        "force": "Override the safety checks that allow it. The flag, unlike the variable, also implies"
        " --skip-broken and --replace-table.",
        "instance": "Restore the diverged snapshot of this member. Captured files are converted to a dump"
        " first, in a temporary scratch server.",
        "table": f"{TABLE.help} Without --as, a dropped table comes back with its keys, indexes, triggers"
        " and grants; one that still exists needs --replace-table.",
    },
    needs_repository=lambda settings: settings.text("method") == "dump",
    data="hasteward_commands.restore.request:RestoreData",
    examples=(
        "hasteward restore -c shop --dry-run",
        "hasteward restore -c shop --database orders --at 14:31 --as orders_old",
    ),
    ignores=HARMLESS_FLAGS,
    essential=(
        "cluster",
        "namespace",
        "backups_path",
        "snapshot",
        "at",
        "database",
        "table",
        "as",
        "from_cluster",
        "dry_run",
        "yes",
    ),
)
