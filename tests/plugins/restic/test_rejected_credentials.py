"""Credentials that a store rejects are named, although restic would retry for a quarter of an hour."""

from __future__ import annotations

import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from hasteward.domain.errors import PermissionDenied
from hasteward_restic.failures import Redactor, ResticExit, failure
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository

EXPIRED = "The provided token has expired."


def retried(request: str, answer: str, times: int = 4) -> str:
    return f"{request} returned error, retrying after 1.2s: {answer}\n" * times


@pytest.mark.parametrize(
    "answer",
    [
        "The request signature we calculated does not match the signature you provided.",
        "The AWS Access Key Id you provided does not exist in our records.",
        EXPIRED,
        "PUT https://a.example/b\n-----\nRESPONSE 403: Server failed to authenticate the request.",
        'oauth2: cannot fetch token: 400 Bad Request\nResponse: {"error":"invalid_grant"}',
        "b2_get_upload_url: 401: bad_auth_token",
        "conn.ObjectPut: Authorization Failed",
    ],
)
def test_a_rejection_in_the_middle_of_a_run_is_named(answer: str) -> None:
    killed = ResticExit(-9, b"", retried("Save(<data/3f5a>)", answer))

    error = failure(killed, doing="saving", location="s3:bucket", redact=Redactor([]))

    assert error.message == f"saving failed: the store rejects the credentials: {answer.splitlines()[-1]}"


@pytest.mark.parametrize(
    "stderr",
    [
        retried("Save(<data/3f5a>)", EXPIRED, times=3),
        "".join(retried(f"Save(<data/{number}>)", EXPIRED, times=1) for number in range(9)),
        retried("Save(<data/3f5a>)", EXPIRED) + "Save(<data/3f5a>) operation successful after 4 retries\n",
        retried("Remove(<lock/3f5a>)", "403 Forbidden"),
        retried("Stat(<config/>)", "503 Service Unavailable"),
    ],
    ids=["briefly", "many requests once", "renewed", "append-only", "overloaded"],
)
def test_what_may_pass_is_retried(stderr: str) -> None:
    assert ResticExit(0, b"", stderr).lasting_rejection == ""


@dataclass(frozen=True)
class Store:
    location: str
    status: int
    body: str
    credentials: dict[str, str]


S3 = Store(
    "s3:{url}/bucket",
    403,
    "<Error><Code>SignatureDoesNotMatch</Code></Error>",
    {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "former-secret"},
)
REST = Store("rest:{url}/", 401, "", {"RESTIC_REST_USERNAME": "tester", "RESTIC_REST_PASSWORD": "former"})
SWIFT = Store("swift:box:/", 401, "", {"ST_AUTH": "{url}/auth/v1.0", "ST_USER": "tester", "ST_KEY": "former"})


@pytest.mark.parametrize("store", [S3, REST, SWIFT], ids=["s3", "rest", "swift"])
def test_restic_does_not_wait_for_the_stall_timeout(
    store: Store, program: ResticProgram, environment: dict[str, str]
) -> None:
    class Rejecting(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.do_HEAD()
            self.wfile.write(store.body.encode())

        def do_HEAD(self) -> None:
            self.send_response(store.status)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Rejecting) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        repository = ResticRepository(
            store.location.format(url=url),
            Password(lambda: "correct horse", "the test"),
            program,
            environment,
            credentials={name: value.format(url=url) for name, value in store.credentials.items()},
            patience=3600,
        )
        try:
            with pytest.raises(PermissionDenied, match="the store rejects the credentials"):
                repository.open()
        finally:
            server.shutdown()
