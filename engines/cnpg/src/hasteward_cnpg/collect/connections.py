"""Finds out who uses the connections of a server that accepts no more."""

from __future__ import annotations

from hasteward import EngineContext, HastewardError, PodRef, Unread, capture
from hasteward_cnpg.evidence import MemberEvidence
from hasteward_cnpg.evidence.sessions import Connections
from hasteward_cnpg.facts.connections import TITLES, out_of_connections, parse_process_titles


def read_connections(context: EngineContext, pod: PodRef, member: MemberEvidence) -> Connections | None:
    """Count the sessions of a server that has no free connection, from its process titles.

    Returns None unless the server rejected the query for that reason. All counts are 0 if the titles cannot
    be read.
    """
    if not isinstance(member.server, Unread) or not out_of_connections(member.server.reason):
        return None
    unknown = Connections(limit=0, reserved=0, used=0)
    try:
        answer = capture(context, pod, ["env", "LC_ALL=C", "sh", "-c", TITLES])
    except HastewardError:
        return unknown
    titles = answer.stdout.decode("utf-8", "replace").splitlines()
    return parse_process_titles(titles) or unknown
