"""``hasteward get policies``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import ACCESS, ALL_NAMESPACES, NAMESPACE, WATCH
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    """Build the request of ``get policies``. With ``--watch``, it is repeated every five seconds."""
    from hasteward_operator.policies.request import PoliciesRequest
    from hasteward_operator.policies.text import policies

    request = PoliciesRequest(inputs.access, inputs.listed_namespace(), inputs.engine_options())
    return Work(request, partial(policies, wide=inputs.wide), every=5)


COMMAND = Command(
    _work,
    "Also reports invalid values in BackupPolicies and in the annotations of their clusters.",
    settings=(NAMESPACE, ALL_NAMESPACES, WATCH, *ACCESS),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the BackupPolicy CRD is not installed",
        ExitCode.DEPENDENCY: "the Kubernetes API cannot be reached, or a privilege is missing",
    },
    notes={"namespace": "Only count the clusters of this namespace. Policies have no namespace."},
    data="hasteward_operator.policies.request:PoliciesData",
    examples=("hasteward get policies", "hasteward get policies -n db --output wide"),
    ignores=GLOBAL_FLAGS,
)
