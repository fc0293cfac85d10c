"""The metrics for Prometheus, and the probes for the kubelet."""

from __future__ import annotations

import gzip
import socket
import urllib.error
import urllib.request
from collections.abc import Iterator

import pytest

from hasteward.domain.errors import DependencyError
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiUnavailable
from hasteward.testing import FakeKubernetes, VirtualClock
from hasteward_monitoring.scheduling.http import Listener, metrics
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_operator.probes import probes
from hasteward_operator.watch.cached_client import CachedClient


class Site:
    """A listener with all routes."""

    def __init__(self) -> None:
        self.clock, self.api = VirtualClock(), FakeKubernetes()
        self.client = CachedClient(self.api, self.clock)
        registry = Metrics(self.clock).registry
        routes = {"/metrics": metrics(registry), **probes(self.client, self.clock)}
        self.listener = Listener(0, routes, host="127.0.0.1")

    def get(self, path: str, **headers: str) -> tuple[int, str]:
        url = f"http://127.0.0.1:{self.listener.port}{path}"
        request = urllib.request.Request(url, headers={k.replace("_", "-"): v for k, v in headers.items()})
        try:
            with urllib.request.urlopen(request, timeout=5) as answer:  # noqa: S310 - our own
                body = answer.read()
                packed = answer.headers.get("Content-Encoding") == "gzip"
                return answer.status, (gzip.decompress(body) if packed else body).decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()


@pytest.fixture
def site() -> Iterator[Site]:
    made = Site()
    yield made
    made.listener.close()


def test_the_operator_is_ready_when_all_objects_were_listed(site: Site) -> None:
    assert site.get("/readyz") == (503, "not all objects were listed yet\n")

    site.client.list(CONFIG_MAPS, "")

    assert site.get("/readyz") == (200, "ok\n")


def test_health_fails_while_the_api_server_does_not_respond(site: Site) -> None:
    site.client.list(CONFIG_MAPS, "")

    def away(_call: str) -> None:
        raise ApiUnavailable("no answer from the API server")

    site.api.on_call = away
    site.clock.sleep(290)
    assert site.get("/healthz") == (200, "ok\n")

    site.clock.sleep(20)
    expected = "no response from the API server for 310 s; no answer from the API server\n"
    assert site.get("/healthz?verbose=1") == (503, expected)

    site.api.on_call = lambda _call: None
    site.clock.sleep(31)
    assert site.get("/healthz") == (200, "ok\n")


@pytest.mark.parametrize("coding", ["identity", "gzip"])
@pytest.mark.parametrize("accept", ["", "application/openmetrics-text; version=1.0.0"])
def test_metrics_have_the_requested_format(site: Site, coding: str, accept: str) -> None:
    status, text = site.get("/metrics", Accept=accept, Accept_Encoding=coding)

    assert status == 200
    assert "hasteward_leader 0.0\n" in text
    assert text.endswith("# EOF\n") == bool(accept)


@pytest.mark.parametrize("path", ["/metrics", "/healthz"])
def test_a_response_has_its_length_and_no_version_of_the_server(site: Site, path: str) -> None:
    with urllib.request.urlopen(f"http://127.0.0.1:{site.listener.port}{path}", timeout=5) as answer:
        assert answer.headers.get_all("Server") == ["hasteward"]
        assert answer.headers["Content-Length"] == str(len(answer.read()))


def test_other_paths_do_not_exist(site: Site) -> None:
    assert site.get("/../etc/passwd") == (404, "not found\n")


def test_a_client_that_sends_nothing_does_not_block_others(site: Site) -> None:
    with socket.create_connection(("127.0.0.1", site.listener.port)):
        assert site.get("/metrics")[0] == 200


def test_a_port_that_is_in_use_is_named(site: Site) -> None:
    with pytest.raises(DependencyError, match=f"cannot listen on port {site.listener.port}: Address already"):
        Listener(site.listener.port, {}, host="127.0.0.1")
