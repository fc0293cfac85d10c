"""``hasteward restore``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.builtin.backup.command import METHOD, require_dump
from hasteward.cli.shared import INSTANCE, SNAPSHOT, YES
from hasteward.cli.verb import CLUSTER, REPOSITORY, WORK_CODES, Answer, Kind, Setting, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session

DATABASE = Setting(
    "database",
    Kind.LIST,
    "Only this database; may be given several times.",
    metavar="NAME",
    default=(),
    in_file=False,
)
KEEP_OLD = Setting(
    "keep_old",
    Kind.BOOLEAN,
    "Keep the replaced data, so that the restore can be undone.",
    default=True,
    negated=True,
)
AS_SUPERUSER = Setting(
    "as_superuser",
    Kind.BOOLEAN,
    "Load the dump with superuser rights. Only safe if you trust everybody who could write to the source.",
    default=False,
    in_file=False,
)
#: settings that a command to repeat this restore needs, in addition to those that lead to the cluster
_REPEATED = (*REPOSITORY, INSTANCE, DATABASE, KEEP_OLD, AS_SUPERUSER)


def _run(session: Session) -> Answer:
    from hasteward.builtin.restore.request import RestoreRequest
    from hasteward.builtin.restore.text import restore
    from hasteward.ports.context import RestoreOptions

    settings = session.settings
    require_dump(settings)
    cluster = session.cluster()
    options = RestoreOptions(
        instance=settings.integer("instance"),
        databases=settings.items("database"),
        keep_old=settings.flag("keep_old"),
        force=settings.flag("force"),
        as_superuser=settings.flag("as_superuser"),
    )
    again = session.flags(*(one.name for one in _REPEATED))
    request = RestoreRequest(cluster, session.repository(), settings.text("snapshot"), options, again)
    return session.perform(request, partial(restore, looks=session.has_triage(cluster)))


VERB = Verb(
    _run,
    "Only proven snapshots are restored. The new data is loaded next to the live data, checked, and made live"
    " in a single step. Until then, the live data does not change.",
    settings=(SNAPSHOT, DATABASE, KEEP_OLD, AS_SUPERUSER, METHOD, YES, *CLUSTER, *REPOSITORY),
    exit_codes={**WORK_CODES, ExitCode.UNPROVEN: "the stored data does not match its checksums"},
    notes={
        "instance": "Restore the diverged snapshot of this member. Captured files are converted to a dump"
        " first, in a temporary scratch server."
    },
    data="hasteward.builtin.restore.request:RestoreData",
)
