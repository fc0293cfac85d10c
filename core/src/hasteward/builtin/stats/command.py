"""``hasteward stats``."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAME, NAMESPACE
from hasteward.cli.verb import REPOSITORY, STORE_CODES, Answer, Kind, Setting, Verb

if TYPE_CHECKING:
    from hasteward.cli.session import Session

TOTAL = Setting(
    "total", Kind.BOOLEAN, "Only the whole repository, which is quicker.", default=False, in_file=False
)


def _run(session: Session) -> Answer:
    from functools import partial

    from hasteward.builtin.stats.request import StatsRequest
    from hasteward.builtin.stats.text import stats, total

    chosen, namespace = session.settings, session.listed_namespace()
    request = StatsRequest(
        session.repository(),
        engine=chosen.text("engine"),
        namespace=namespace,
        cluster=chosen.text("cluster"),
        clusters=not chosen.flag("total"),
    )
    return session.perform(request, partial(stats, chart=sys.stdout.isatty()) if request.clusters else total)


VERB = Verb(
    _run,
    "The size of a backup is the size of its dump. The repository needs less space for all of them, because"
    " it stores unchanged data only once, and compressed. On a terminal, a chart shows the last 30 days.",
    settings=(ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, TOTAL, *REPOSITORY),
    exit_codes=STORE_CODES,
    notes={
        "engine": "Only backups of this engine.",
        "cluster": "Only backups of this cluster.",
        "namespace": "Only backups of this namespace.",
    },
    data="hasteward.builtin.stats.request:StatsData",
    metrics="hasteward.cli.render.prometheus:stats",
)
