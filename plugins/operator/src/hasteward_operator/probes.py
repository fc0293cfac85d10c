"""The probes for the kubelet."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from http import HTTPStatus
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from hasteward.ports.context import Clock
from hasteward_monitoring.scheduling.http import plain_text
from hasteward_operator.watch.cached_client import CachedClient

#: the liveness probe fails after this time without a response of the API server; up to 90 s is normal
_MAX_SILENCE_SECONDS = 300.0


def probes(client: CachedClient, clock: Clock) -> Mapping[str, WSGIApplication]:
    """Return the routes of the liveness and the readiness probe.

    ``/healthz`` fails if the API server does not respond, and ``/readyz`` until all objects were listed.
    """

    def health() -> str:
        silent = client.silent_for(clock.monotonic())
        if silent <= _MAX_SILENCE_SECONDS:
            return ""
        return "; ".join((f"no response from the API server for {silent:.0f} s", *client.problems[:1]))

    def readiness() -> str:
        return "" if client.synced else "; ".join(("not all objects were listed yet", *client.problems[:1]))

    return {"/healthz": _probe(health), "/readyz": _probe(readiness)}


def _probe(problem: Callable[[], str]) -> WSGIApplication:
    """Return a route that responds with 200 if `problem` returns "", and otherwise with 503 and the text."""

    def respond(_environ: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
        text = problem()
        status = HTTPStatus.SERVICE_UNAVAILABLE if text else HTTPStatus.OK
        return plain_text(start_response, status, text or "ok")

    return respond
