"""One run per cluster; a dead run's Lease never blocks the next for long."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.ports.context import EngineContext, Run
from hasteward.ports.kubernetes import LEASES, ApiUnavailable, Json, Resource
from hasteward_kubernetes import lease as lease_module
from hasteward_kubernetes.lease import hold_lease, holder_of, lease_name
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.reporter import Approval, RecordingReporter

CLUSTER = ClusterRef("toy", "db", "pg")


def world() -> tuple[EngineContext, FakeKubernetes, VirtualClock]:
    clock = VirtualClock()
    api = FakeKubernetes(lambda *_: Result())
    run = Run("a" * 16, datetime(2026, 1, 2, tzinfo=UTC), command="repair")
    return EngineContext(api, clock, RecordingReporter(), run, Approval()), api, clock


def holder(api: FakeKubernetes) -> str:
    return str(api.get(LEASES, "db", lease_name(CLUSTER))["spec"]["holderIdentity"])


def plant(api: FakeKubernetes, clock: VirtualClock, identity: str) -> Json:
    body: Json = {
        "metadata": {"name": lease_name(CLUSTER), "namespace": "db"},
        "spec": {
            "holderIdentity": identity,
            "leaseDurationSeconds": 60,
            "renewTime": clock.now().strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
        },
    }
    api.add(LEASES, body)
    return body


def test_the_lease_is_acquired_and_released() -> None:
    context, api, _ = world()

    with hold_lease(context, CLUSTER):
        assert "run=aaaaaaaaaaaaaaaa" in holder(api)

    assert holder(api) == ""


def test_the_lease_is_released_when_the_work_fails() -> None:
    context, api, _ = world()

    with pytest.raises(RuntimeError), hold_lease(context, CLUSTER):
        raise RuntimeError

    assert holder(api) == ""


def test_a_second_run_is_refused_and_told_who_holds_it() -> None:
    context, _, _ = world()

    with (
        hold_lease(context, CLUSTER),
        pytest.raises(Refused) as caught,
        hold_lease(context, CLUSTER),
    ):
        pass

    other = f"repair (run aaaaaaaaaaaaaaaa on {platform.node()}), since 2026-01-02 00:00:00 UTC"
    assert caught.value.message == f"another run is working on toy/db/pg: {other}"
    assert caught.value.code == "lease.held"


def test_a_holder_that_died_on_this_machine_is_replaced_at_once() -> None:
    context, api, clock = world()
    code = "import sys; from hasteward_kubernetes.lease import holder_of; sys.stdout.write(holder_of('dead'))"
    dead = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    plant(api, clock, dead)

    with hold_lease(context, CLUSTER):
        assert "run=aaaa" in holder(api)
    assert clock.monotonic() == 0


def test_a_holder_in_a_container_with_this_hosts_name_is_not_taken_for_dead() -> None:
    """Its process id means nothing outside its PID namespace."""
    context, api, clock = world()
    code = "from hasteward_kubernetes.lease import holder_of; print(holder_of('live'), flush=True); input()"
    alone = ["bwrap", "--dev-bind", "/", "/", "--unshare-pid", "--proc", "/proc", "--die-with-parent"]
    with subprocess.Popen(
        [*alone, sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as child:
        assert child.stdout is not None
        plant(api, clock, child.stdout.readline().strip())

        with pytest.raises(Refused, match="run live"), hold_lease(context, CLUSTER):
            pass
        child.communicate("\n")


def test_a_dead_holder_of_the_first_release_which_names_no_pid_namespace_is_replaced_at_once() -> None:
    context, api, clock = world()
    plant(api, clock, re.sub(r" start=.*", " start=dead", holder_of("old")))
    assert [word.partition("=")[0] for word in holder(api).split()] == ["run", "host", "boot", "pid", "start"]

    with hold_lease(context, CLUSTER):
        assert "run=aaaa" in holder(api)
    assert clock.monotonic() == 0


def test_a_remote_holder_is_trusted_until_the_lease_expires() -> None:
    context, api, clock = world()
    plant(api, clock, "run=x host=elsewhere boot=b pid=1 start=1")

    with pytest.raises(Refused), hold_lease(context, CLUSTER):
        pass
    clock.sleep(61)
    with hold_lease(context, CLUSTER):
        assert "run=aaaa" in holder(api)
    assert clock.monotonic() > 61 + lease_module.RENEW_SECONDS, "it watched for a renewal first"


def test_an_expired_lease_that_is_renewed_while_we_watch_is_left_alone() -> None:
    context, api, clock = world()
    body = plant(api, clock, "run=x host=elsewhere boot=b pid=1 start=1")
    clock.sleep(61)
    sleep = clock.sleep

    def renew_meanwhile(seconds: float) -> None:
        body["spec"]["renewTime"] = "2026-01-02T05:00:00.000000Z"
        api.add(LEASES, body)
        sleep(seconds)

    clock.sleep = renew_meanwhile  # type: ignore[method-assign]
    with pytest.raises(Refused), hold_lease(context, CLUSTER):
        pass


def test_it_is_renewed_for_as_long_as_the_work_takes() -> None:
    context, api, clock = world()

    with hold_lease(context, CLUSTER) as lease:
        clock.sleep(10 * lease_module.DURATION_SECONDS)
        lease.check()
        assert api.writes.count("replace leases hasteward-toy-pg") == 40

    written = list(api.writes)
    clock.sleep(10 * lease_module.DURATION_SECONDS)
    assert api.writes == written, "nobody renews what was given back"


def test_work_is_refused_when_the_lease_could_not_be_renewed() -> None:
    context, api, clock = world()

    def away(call: str) -> None:
        if call == "replace leases":
            raise ApiUnavailable("nobody is there")

    with hold_lease(context, CLUSTER) as lease:
        api.on_call = away
        clock.sleep(lease_module.DURATION_SECONDS)
        lease.check()
        clock.sleep(1)
        with pytest.raises(Refused) as caught:
            lease.check()

    assert caught.value.code == "lease.lost"
    assert isinstance(context.reporter, RecordingReporter)
    assert context.reporter.warnings() == ["lease.renew"] * 4


class LosesResponse(FakeKubernetes):
    """Executes one request but loses its response."""

    lost = 1

    def replace(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        done = super().replace(resource, namespace, name, body)
        if self.lost:
            self.lost -= 1
            raise ApiUnavailable("the connection was lost")
        return done


def test_a_renewal_whose_answer_was_lost_does_not_cost_the_lease() -> None:
    context, _, clock = world()
    context = replace(context, kubernetes=LosesResponse())

    with hold_lease(context, CLUSTER) as lease:
        clock.sleep(10 * lease_module.DURATION_SECONDS)
        lease.check()


def test_a_lease_that_another_run_has_taken_is_not_taken_back() -> None:
    context, api, clock = world()

    with hold_lease(context, CLUSTER) as lease:
        plant(api, clock, "run=x host=elsewhere boot=b pid=1 start=1")
        clock.sleep(lease_module.DURATION_SECONDS + 1)
        with pytest.raises(Refused):
            lease.check()

    assert holder(api) == "run=x host=elsewhere boot=b pid=1 start=1"


def test_work_is_refused_as_soon_as_a_renewal_finds_another_holder() -> None:
    context, api, clock = world()

    with hold_lease(context, CLUSTER) as lease:
        plant(api, clock, "run=x host=elsewhere boot=b pid=1 start=1")
        clock.sleep(lease_module.RENEW_SECONDS)
        with pytest.raises(Refused, match="another run has taken the Lease") as caught:
            lease.check()

    assert caught.value.code == "lease.lost"


def test_work_is_refused_after_our_process_stood_still_for_too_long() -> None:
    context, _, clock = world()

    with hold_lease(context, CLUSTER) as lease:
        clock.freeze(lease_module.DURATION_SECONDS + 1)
        with pytest.raises(Refused) as caught:
            lease.check()

    assert caught.value.code == "lease.lost"


@pytest.mark.parametrize("written", ["2027-06-01T00:00:00.000000Z", "yesterday", None])
def test_a_lease_with_an_invalid_date_is_watched_and_then_replaced(written: str | None) -> None:
    context, api, clock = world()
    body = plant(api, clock, "run=x host=elsewhere boot=b pid=1 start=1")
    body["spec"]["renewTime"] = written
    api.add(LEASES, body)

    with hold_lease(context, CLUSTER):
        assert "run=aaaa" in holder(api)
    assert lease_module.RENEW_SECONDS < clock.monotonic() < lease_module.DURATION_SECONDS


def test_a_zombie_holder_counts_as_dead() -> None:
    context, api, clock = world()
    code = "import sys; from hasteward_kubernetes.lease import holder_of; sys.stdout.write(holder_of('dead'))"
    child = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True)
    assert child.stdout is not None
    plant(api, clock, child.stdout.read())
    try:
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)  # a zombie now, and until it is waited for
        with hold_lease(context, CLUSTER):
            assert "run=aaaa" in holder(api)
        assert clock.monotonic() == 0
    finally:
        child.stdout.close()
        child.wait()


@pytest.mark.parametrize("alive", [False, True])
def test_the_next_pod_of_a_job_waits_for_the_lease_of_one_that_was_killed(
    alive: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("platform.node", lambda: "repair-pg-202603011200-x7k2q")
    context, api, clock = world()
    first = "run=x host=repair-pg-202603011200-b9zzt boot=b pid=1 start=1"
    plant(api, clock, first)
    if alive:
        clock.every(lease_module.RENEW_SECONDS, lambda: plant(api, clock, first) and None)
    clock.sleep(10)

    if alive:
        with pytest.raises(Refused), hold_lease(context, CLUSTER):
            pass
    else:
        with hold_lease(context, CLUSTER):
            assert clock.monotonic() >= lease_module.DURATION_SECONDS
