"""``hasteward get policies``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.shared import ACCESS, ALL_NAMESPACES, NAMESPACE, WATCH
from hasteward.cli.verb import Answer, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session


def _run(session: Session) -> Answer:
    from hasteward.builtin.policies.request import PoliciesRequest
    from hasteward.builtin.policies.text import policies
    from hasteward.cli.watch import watched

    request = PoliciesRequest(session.access, session.listed_namespace(), session.engine_options())
    return watched(session, request, partial(policies, wide=session.wide), seconds=5)


VERB = Verb(
    _run,
    "Lists the BackupPolicy objects and the number of their clusters. Invalid values are listed below,"
    " including those in annotations of the clusters.",
    settings=(NAMESPACE, ALL_NAMESPACES, WATCH, *ACCESS),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the definition of BackupPolicy is not installed",
        ExitCode.DEPENDENCY: "the API cannot be reached, or a right is missing",
    },
    notes={"namespace": "Only count the clusters of this namespace. Policies have no namespace."},
    data="hasteward.builtin.policies.request:PoliciesData",
)
