"""The check of tests/support/denials.py, which every test runs under."""

from __future__ import annotations

import pytest
from denials import DenialLog

from hasteward_lab.lab import Lab
from hasteward_lab.state import LabError

pytestmark = pytest.mark.servers


def be_denied(lab: Lab, identity: str, plural: str) -> None:
    token = lab.state.load_config().tokens[identity]
    with pytest.raises(LabError, match="forbidden"):
        lab.client.call("GET", f"/api/v1/namespaces/db/{plural}", token=token)


def test_a_denial_by_our_roles_fails_a_test_that_does_not_expect_it(lab: Lab, denial_log: DenialLog) -> None:
    for identity, plural in (("view", "secrets"), ("view", "services"), ("backup", "secrets")):
        be_denied(lab, identity, plural)
    lab.add_fault("forbid", verb="list", resource="pods")
    try:
        be_denied(lab, "view", "pods")
    finally:
        lab.clear_faults()
    lab.clear_audit()

    with pytest.raises(pytest.fail.Exception) as failure:
        denial_log.require_expected([pytest.mark.denied("hasteward-view", "list secrets").mark])

    assert str(failure.value).partition(":")[0] == (
        "hasteward-view may not list services (1 times); hasteward-backup may not list secrets (1 times)"
    )
