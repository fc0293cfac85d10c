"""``hasteward get backups``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAME, NAMESPACE
from hasteward.cli.verb import REPOSITORY, STORE_CODES, Answer, Kind, Setting, Verb

if TYPE_CHECKING:
    from hasteward.cli.session import Session

TYPE = Setting(
    "type",
    Kind.CHOICE,
    "Type of snapshots.",
    short="-t",
    default="all",
    choices=("backup", "diverged", "all"),
    in_file=False,
)


def _run(session: Session) -> Answer:
    from hasteward.builtin.backups.request import BackupsRequest
    from hasteward.builtin.backups.text import backups

    chosen, namespace = session.settings, session.listed_namespace()
    kind = chosen.text("type")
    request = BackupsRequest(
        session.repository(),
        engine=chosen.text("engine"),
        namespace=namespace,
        cluster=chosen.text("cluster"),
        type="" if kind == "all" else kind,
    )
    return session.perform(request, backups)


VERB = Verb(
    _run,
    "Newest first. A snapshot is proven if it has a manifest with the checksums of its data. Snapshots of"
    " other tools are listed too, and can be exported.",
    settings=(TYPE, ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, *REPOSITORY),
    exit_codes=STORE_CODES,
    notes={
        "engine": "Only backups of this engine.",
        "cluster": "Only backups of this cluster.",
        "namespace": "Only backups of this namespace.",
    },
    data="hasteward.builtin.backups.request:BackupsData",
    metrics="hasteward.cli.render.prometheus:backups",
)
