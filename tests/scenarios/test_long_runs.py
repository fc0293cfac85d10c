"""A restore that is silent for long meets an idle timeout, an expired token, a cut and a shutdown."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hasteward_lab.balancer import Balancer
from hasteward_lab.conformance import Hasteward, copied
from hasteward_lab.issuer import Issuer
from hasteward_lab.lab import Lab
from hasteward_lab.state import LabError

pytestmark = pytest.mark.servers

WHERE = ("-e", "cnpg", "-c", "pg", "-n", "db")
#: The index is not built while the role `gate` exists.
SEED = """
CREATE FUNCTION is_closed() RETURNS boolean VOLATILE LANGUAGE sql
  AS $$SELECT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'gate')$$;
CREATE FUNCTION gated(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
  AS $$BEGIN WHILE public.is_closed() LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN n; END$$;
CREATE TABLE t AS SELECT 1 AS n;
CREATE INDEX ON t (gated(n));
"""
#: the command line with a client that pings after a fifth of a second
SCALED = """
import sys
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward.app.world import World
from hasteward.cli.main import main
sys.exit(main(world=World(kubernetes=lambda _: KubernetesApi(load().configuration, silence_seconds=0.2))))
"""
UNSCALED = "from hasteward.cli.main import main; raise SystemExit(main())"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with Lab.up(members=1, volume_size="512Mi") as running:
        running.psql(running.primary, SEED, "app")
        yield running


@pytest.fixture(scope="module")
def backed_up(lab: Lab, template: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hasteward]:
    with copied(template, Hasteward.on(lab, tmp_path_factory.mktemp("long-runs"))) as tool:
        tool.json("backup", *WHERE)
        yield tool


class Restore:
    """A restore of the database app, which waits in silence while it builds an index."""

    def __init__(self, lab: Lab, tool: Hasteward, kubeconfig: Path, program: str) -> None:
        self._lab = lab
        lab.psql("pg-1", "UPDATE t SET n = 2; CREATE ROLE gate", "app")
        self._process = subprocess.Popen(
            [sys.executable, "-c", program, "restore", *WHERE, "--yes", "--output", "json"],
            env=tool.environment | {"KUBECONFIG": str(kubeconfig)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        tool.started.append(self._process)
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        lab.wait(lambda: self._process.poll() is not None or lab.psql("pg-1", waiting) != "0", 120)
        assert self._process.poll() is None, self._process.communicate()

    def failure(self) -> tuple[int, dict[str, str]]:
        """Wait for the restore to fail, and return its exit status and error."""
        out, _ = self._process.communicate(timeout=120)
        (error,) = json.loads(out)["errors"]
        return self._process.returncode, error

    def must_succeed(self) -> None:
        """Let the index be built, and check that the backup's row is back."""
        self._lab.psql("pg-1", "DROP ROLE gate")
        out, err = self._process.communicate(timeout=120)
        assert self._process.returncode == 0, out + err
        assert self._lab.psql("pg-1", "SELECT n FROM t", "app") == "1"


Start = Callable[..., Restore]


@pytest.fixture
def start(lab: Lab, backed_up: Hasteward) -> Iterator[Start]:
    yield lambda kubeconfig, program=UNSCALED: Restore(lab, backed_up, kubeconfig, program)
    lab.wait(lambda: open_the_gate(lab), 120)


def open_the_gate(lab: Lab) -> bool:
    """Return False if the server is still down."""
    try:
        lab.psql("pg-1", "DROP ROLE IF EXISTS gate")
    except LabError:
        return False
    return True


def wait_for_an_idle_cut(balancer: Balancer) -> None:
    with socket.create_connection(("127.0.0.1", balancer.port), timeout=120) as idle:
        assert idle.recv(1) == b""


@pytest.mark.parametrize(
    ("program", "idle_seconds"),
    [pytest.param(SCALED, 2, id="scaled"), pytest.param(UNSCALED, 20, id="20 s", marks=pytest.mark.long)],
)
def test_a_silent_restore_outlasts_the_idle_timeout_of_a_balancer(
    lab: Lab, start: Start, tmp_path: Path, program: str, idle_seconds: float
) -> None:
    with lab.balancer(idle_seconds=idle_seconds) as balancer:
        restore = start(lab.write_kubeconfig(tmp_path / "kubeconfig", port=balancer.port), program)

        wait_for_an_idle_cut(balancer)
        wait_for_an_idle_cut(balancer)

        restore.must_succeed()


def test_a_restore_runs_a_credential_plugin_again_that_has_named_no_expiry(
    lab: Lab, start: Start, tmp_path: Path
) -> None:
    answer = tmp_path / "answer"
    version = "client.authentication.k8s.io/v1"

    def log_in() -> None:
        status = {"token": lab.new_token()}
        answer.write_text(json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status}))

    log_in()
    user = {"exec": {"apiVersion": version, "command": "cat", "args": [str(answer)]}}
    restore = start(lab.write_kubeconfig(tmp_path / "kubeconfig", user=user))

    lab.expire_tokens()
    log_in()

    restore.must_succeed()


def test_a_restore_refreshes_an_oidc_token_and_saves_it(lab: Lab, start: Start, tmp_path: Path) -> None:
    with Issuer(lab.state, lab.new_token) as issuer:
        kubeconfig = lab.write_kubeconfig(tmp_path / "kubeconfig", user=issuer.log_in())
        restore = start(kubeconfig)

        lab.expire_tokens()

        restore.must_succeed()
    assert issuer.refreshes == 1
    assert issuer.refresh_token in kubeconfig.read_text()


def test_a_restore_follows_a_token_file(lab: Lab, start: Start, tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text(lab.new_token())
    restore = start(lab.write_kubeconfig(tmp_path / "kubeconfig", user={"tokenFile": str(token)}))

    lab.expire_tokens()
    token.write_text(lab.new_token())

    restore.must_succeed()


def test_a_restore_whose_connections_are_cut_exits_with_4_and_can_be_repeated(
    lab: Lab, start: Start, backed_up: Hasteward, tmp_path: Path
) -> None:
    with lab.balancer(idle_seconds=300) as balancer:
        restore = start(lab.write_kubeconfig(tmp_path / "kubeconfig", port=balancer.port))

        balancer.cut()

        status, error = restore.failure()
    assert (status, error["category"], error["retryable"]) == (4, "dependency", True), error
    assert error["message"].endswith(")"), error
    assert lab.psql("pg-1", "SELECT n FROM t", "app") == "2"
    lab.psql("pg-1", "DROP ROLE gate")
    backed_up.told("restore", *WHERE, "--yes")
    assert lab.psql("pg-1", "SELECT n FROM t", "app") == "1"


def test_a_shutdown_during_a_restore_is_called_by_its_name(lab: Lab, start: Start) -> None:
    restore = start(lab.kubeconfig)

    # The first step of a switchover is this fast shutdown.
    lab.exec("pg-1", ["sh", "-c", 'kill -INT "$(head -n 1 "$PGDATA/postmaster.pid")"'])

    status, error = restore.failure()
    assert (status, "switchover" in error["message"]) == (1, True), error
    assert "memory" not in error["message"] + error["hint"]
