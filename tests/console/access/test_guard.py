"""Nobody gets in by default: every route is tried without a login, as a viewer, and from elsewhere."""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from fastapi.routing import iter_route_contexts

from hasteward.plugins import built_in
from hasteward_console import commands
from hasteward_console.access.guard import BODY_BYTES
from hasteward_console.access.logins import Logins
from hasteward_console.app import application
from hasteward_console.model.orders import Declarations
from hasteward_console.sites.local import LocalSite

from tests.console.support.running_console import OPERATE, VIEW, Console, started, tokens, without_settings

OPEN = {"/login", "/logout", "/static/console.css", "/static/console.js", "/static/icon.svg"}
URL = "https://backups.example.org"
PROXY = ("--proxy=127.0.0.2", "--proxy-user=view:*@example.org", "--proxy-user=operate:ops@example.org")


@pytest.fixture(scope="module")
def routes() -> list[tuple[str, str]]:
    """Every method and path of the application, so that a new route is tried without being listed here."""
    declarations = Declarations((*built_in().commands, *commands()))
    app = application(LocalSite, declarations, Logins(dict), "").app
    found = [
        (method, re.sub(r"{\w+}", "0123456789abcdef", route.path))
        for route in iter_route_contexts(app.routes)
        for method in route.methods - {"HEAD"}
    ]
    assert {("GET", "/"), ("POST", "/api/v1/plans/restore"), ("GET", "/api/v1/openapi.json")} < set(found)
    return found


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("guard")


@pytest.fixture(scope="module")
def console(folder: Path) -> Iterator[Console]:
    environment = without_settings(HOME=str(folder), XDG_STATE_HOME=str(folder))
    with started(environment, *tokens(folder), *PROXY, "--public-url", URL) as running:
        yield running


def statuses(console: Console, routes: list[tuple[str, str]], token: str, **headers: str) -> set[int]:
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    return {console.call(method, path, token, headers=named).status_code for method, path in routes}


def closed(routes: list[tuple[str, str]]) -> list[tuple[str, str]]:
    return [route for route in routes if route[1] not in OPEN]


def session(console: Console, token: str) -> str:
    return console.call("POST", "/login", "", data={"token": token}).headers["Set-Cookie"].partition(";")[0]


def test_every_route_needs_a_login(console: Console, routes: list[tuple[str, str]]) -> None:
    tried = [
        *closed(routes),
        ("GET", "/docs"),
        ("GET", "/static/%2e%2e/"),
        ("DELETE", "/"),
        ("GET", "/login/"),
    ]

    assert statuses(console, tried, "") == {401}
    assert statuses(console, tried, OPERATE[:-1]) == {401}
    assert statuses(console, tried, "", Cookie=session(console, OPERATE)[:-1], Origin=console.url) == {401}
    assert statuses(console, tried, "", X_Forwarded_Email="ops@example.org", X_Forwarded_For="127.0.0.2") == {
        401
    }


def test_a_viewer_can_read_every_route_and_post_to_none(
    console: Console, routes: list[tuple[str, str]]
) -> None:
    assert statuses(console, [one for one in closed(routes) if one[0] != "GET"], VIEW) == {403}
    assert statuses(console, [one for one in routes if one[0] == "GET"], VIEW) == {200, 404, 422}


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": "https://other.example.org"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Sec_Fetch_Site": "cross-site"},
        {"Sec_Fetch_Site": "same-site", "Sec_Fetch_Dest": "iframe"},
    ],
)
def test_no_route_answers_another_site(
    console: Console, routes: list[tuple[str, str]], headers: dict[str, str]
) -> None:
    assert statuses(console, routes, "", Cookie=session(console, OPERATE), **headers) == {403}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another user")
def test_a_cookie_that_another_user_of_the_machine_has_caught_is_useless(console: Console) -> None:
    port = console.url.rpartition(":")[2]
    request = f"GET / HTTP/1.0\r\nHost: 127.0.0.1:{port}\r\nCookie: {session(console, OPERATE)}\r\n\r\n"
    send = ["bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{port} && cat >&3 && head -n 1 <&3"]

    answers = [
        subprocess.check_output(send, input=request, text=True, user=uid, cwd="/") for uid in (0, 65534)
    ]

    assert [answer.split()[1] for answer in answers] == ["200", "401"]


def test_another_site_may_link_to_a_page_but_a_cookie_alone_posts_nothing(
    console: Console, routes: list[tuple[str, str]]
) -> None:
    cookie, posts = session(console, OPERATE), [one for one in routes if one[0] == "POST"]
    link = {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Dest": "document"}

    assert statuses(console, [("GET", "/")], "", Cookie=cookie, **link) == {200}
    assert statuses(console, posts, "", Cookie=cookie, **link) == {403}
    assert statuses(console, posts, "", Cookie=cookie) == {403}


@pytest.mark.parametrize(
    "host", ["other.example.org", "localhost.example.org", "localhost/login?", "127.0.0.1@x"]
)
def test_no_route_answers_under_another_name(
    console: Console, routes: list[tuple[str, str]], host: str
) -> None:
    assert statuses(console, routes, OPERATE, Host=host) == {421}


def test_every_answer_forbids_inline_code_and_other_hosts(
    console: Console, routes: list[tuple[str, str]]
) -> None:
    answers = [console.call(method, path, token) for method, path in routes for token in ("", OPERATE)]

    (policy,) = {answer.headers["Content-Security-Policy"] for answer in answers}
    assert policy.startswith("default-src 'none';")
    assert {word for rule in policy.split("; ") for word in rule.split()[1:]} == {"'none'", "'self'"}


def test_a_session_is_not_its_token_and_ends_with_a_logout(console: Console) -> None:
    public = {"Host": "backups.example.org", "Origin": URL}
    answer = console.call("POST", "/login", "", data={"token": VIEW, "target": "/runs"}, headers=public)
    cookie, *attributes = answer.headers["Set-Cookie"].split("; ")

    assert answer.headers["Location"] == "/runs"
    assert VIEW not in cookie
    assert {"HttpOnly", "Secure", "SameSite=lax"} < set(attributes)
    assert statuses(console, [("GET", "/")], "", Cookie=cookie, **public) == {200}
    assert statuses(console, [("POST", "/logout")], "", Cookie=cookie, **public) == {303}
    assert statuses(console, [("GET", "/")], "", Cookie=cookie, **public) == {401}


@pytest.mark.parametrize(
    "target", ["//example.org", "/\\example.org", "/\t/example.org", "https://example.org"]
)
def test_a_login_leads_to_no_other_site(console: Console, target: str) -> None:
    assert (
        console.call("POST", "/login", "", data={"token": VIEW, "target": target}).headers["Location"] == "/"
    )


@pytest.mark.parametrize("rest", [f"olga operate {OPERATE}", "this is no login"])
def test_a_token_that_is_removed_ends_its_sessions_at_once(console: Console, folder: Path, rest: str) -> None:
    cookie = session(console, VIEW)

    (folder / "tokens").write_text(rest)
    found = statuses(console, [("GET", "/")], "", Cookie=cookie) | statuses(console, [("GET", "/")], VIEW)
    tokens(folder)

    assert found == {401}


def raw(console: Console, source: str = "127.0.0.1") -> contextlib.closing[http.client.HTTPConnection]:
    address = console.url.removeprefix("http://")
    return contextlib.closing(http.client.HTTPConnection(address, timeout=60, source_address=(source, 0)))


@pytest.mark.parametrize(
    ("names", "reads", "posts"),
    [
        (["ops@example.org"], 200, 422),
        (["ann@example.org"], 200, 403),
        (["ann@example.com"], 403, 403),
        (["ops@example.org", "ann@example.com"], 401, 401),
        (["ann@example.com,ops@example.org"], 401, 401),
        ([], 401, 401),
    ],
)
def test_the_proxy_names_the_user(console: Console, names: list[str], reads: int, posts: int) -> None:
    def status(method: str) -> int:
        with raw(console, "127.0.0.2") as connection:
            connection.putrequest(method, "/api/v1/runs")
            connection.putheader("Sec-Fetch-Site", "same-origin")
            for name in names:
                connection.putheader("X-Forwarded-Email", name)
            connection.endheaders()
            return connection.getresponse().status

    assert (status("GET"), status("POST")) == (reads, posts)


def test_a_large_body_is_refused_without_waiting_for_it(console: Console) -> None:
    with raw(console) as connection:
        connection.request("POST", "/login", headers={"Content-Length": str(2**40)})
        assert connection.getresponse().status == 413
    with raw(console) as connection:
        connection.request("POST", "/login", iter([b"x" * BODY_BYTES, b"x"]))
        assert connection.getresponse().status == 413


@pytest.mark.parametrize(
    "field", ["via", "backupsPath", "config", "force", "yes", "asSuperuser", "resticPasswordCommand", "path"]
)
def test_a_request_cannot_carry_a_path_a_prefix_or_an_override(console: Console, field: str) -> None:
    fields = {"cluster": "shop", field: "x"}

    answers = [console.call("POST", f"/api/v1/plans/{act}", json=fields) for act in LocalSite.acts]
    answers.append(console.call("POST", "/plans", data={"command": "restore", **fields}))
    answers.append(console.call("GET", "/api/v1/backups", params=fields))

    assert {answer.status_code for answer in answers} == {422}


def test_a_console_without_anything_says_what_to_do(console: Console) -> None:
    assert console.clusters() == {}
    assert "hasteward config init" in console.page("/")
    assert "hasteward config init" in console.page("/repositories")


def test_without_settings_it_prints_an_address_with_a_new_token_for_each_start(tmp_path: Path) -> None:
    environment = without_settings(HOME=str(tmp_path))

    with started(environment) as first, started(environment) as second:
        address, token = first.printed.split("#")
        assert re.fullmatch(r"http://127\.0\.0\.1:\d+/login", address)
        assert [one.call("GET", "/", token).status_code for one in (first, second)] == [200, 401]
        assert first.call("GET", "/", "").status_code == 401


@pytest.mark.parametrize(
    ("flags", "cause"),
    [
        (["--listen", "192.0.2.1:8095"], "no login is configured"),
        (["--listen", "8095"], "is not an address"),
        (["--public-url", f"{URL}/console"], "without a path"),
        (["--tokens-file", "missing"], "cannot be read"),
    ],
)
def test_it_does_not_start_with_settings_that_are_wrong(tmp_path: Path, flags: list[str], cause: str) -> None:
    more: dict[str, Any] = {"env": without_settings(HOME=str(tmp_path)), "cwd": tmp_path, "timeout": 100}

    done = subprocess.run(
        ["hasteward", "console", *flags], capture_output=True, text=True, check=False, **more
    )

    assert (done.returncode, done.stdout) == (3, "")
    assert cause in done.stderr
