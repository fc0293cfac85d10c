"""The choice between a password and a token for the MariaDB agent."""

from __future__ import annotations

import pytest

from hasteward_lab.mariadb.objects import Maker


@pytest.mark.parametrize("enabled", [True, False])
def test_a_password_is_used_only_if_basic_auth_is_enabled(*, enabled: bool) -> None:
    secret_ref = {"name": "db-agent-auth", "key": "password"}
    agent = {"basicAuth": {"enabled": enabled, "passwordSecretKeyRef": secret_ref}}
    maker = Maker({"spec": {"galera": {"agent": agent}}}, level="")
    assert maker.password == (secret_ref if enabled else None)
