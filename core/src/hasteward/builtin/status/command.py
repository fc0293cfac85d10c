"""``hasteward get status``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.shared import ACCESS, ALL_NAMESPACES, ENGINE, NAMESPACE, WATCH
from hasteward.cli.verb import Answer, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session


def _run(session: Session) -> Answer:
    from hasteward.builtin.status.request import StatusRequest
    from hasteward.builtin.status.text import status
    from hasteward.cli.watch import watched

    request = StatusRequest(
        session.access,
        engine=session.settings.text("engine"),
        namespace=session.listed_namespace(),
        options=session.engine_options(),
    )
    begun = session.execution.begun
    return watched(
        session,
        request,
        partial(status, wide=session.wide),
        seconds=10,
        timeless=lambda data: replace(data, time=begun),
    )


VERB = Verb(
    _run,
    "Finds the clusters of all installed engines, and triages them like `hasteward triage`. Changes nothing."
    " If a cluster cannot be read, the others are still shown. The engines' own options are taken from their"
    " variables and the configuration file. For clusters with a BackupPolicy, it also shows the last backup"
    " and the last drill, from annotations that the operator writes, and the next run of the policy. It"
    " names each backup, copy, verify, prune and check that is overdue, also while the operator is down.",
    settings=(ENGINE, NAMESPACE, ALL_NAMESPACES, WATCH, *ACCESS),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the engine is not installed",
        ExitCode.DEPENDENCY: "the API cannot be reached, or no cluster could be read",
        ExitCode.PARTIAL: "some clusters could not be read, the others are healthy",
        ExitCode.UNHEALTHY: "a cluster is not healthy or its health is unknown, or a policy is not kept",
    },
    notes={"engine": "Only clusters of this engine.", "namespace": "Only clusters of this namespace."},
    data="hasteward.builtin.status.request:StatusData",
)
