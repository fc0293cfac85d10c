"""``hasteward diff``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.shared import ENGINE, NAME, NAMESPACE
from hasteward.cli.verb import REPOSITORY, STORE_CODES, Answer, Argument, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session


def _run(session: Session) -> Answer:
    from hasteward.builtin.diff.request import DiffRequest
    from hasteward.builtin.diff.text import diff
    from hasteward.domain.snapshot import SnapshotFilter

    chosen = session.settings
    engine, namespace, cluster = (chosen.text(name) for name in ("engine", "namespace", "cluster"))
    wanted = SnapshotFilter(engine.lower(), namespace, cluster)
    return session.perform(DiffRequest(session.repository(), session.words("snapshot"), wanted), diff)


VERB = Verb(
    _run,
    "Takes the ids of two snapshots. A single one is compared with the backup before it. Without ids, it"
    " compares the last two backups of the cluster. Reads only manifests.",
    settings=(ENGINE, NAME, NAMESPACE, *REPOSITORY),
    arguments=(Argument("snapshot", required=False, several=True),),
    exit_codes={**STORE_CODES, ExitCode.INVALID: "a value is invalid, or fewer than two backups match"},
    notes={
        "engine": "Only backups of this engine.",
        "cluster": "Only backups of this cluster.",
        "namespace": "Only backups of this namespace.",
    },
    data="hasteward.builtin.diff.request:DiffData",
)
