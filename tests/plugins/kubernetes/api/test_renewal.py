"""After a 401, the credentials are renewed and the request is repeated once."""

from __future__ import annotations

import contextlib
import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from exec_server import Peer

from hasteward.ports.kubernetes import CONFIG_MAPS, PODS, ApiUnauthorized, ExitStatus, PodRef
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward_lab.issuer import Issuer
from hasteward_lab.lab import Lab

Connect = Callable[..., Any]
#: prints the number of its run as the token, and no expiry
PLUGIN = """echo >>runs
printf '{"apiVersion": "v1", "kind": "ExecCredential", "status": {"token": "%d"}}' "$(wc -l <runs)"
"""


class Server:
    """A handler that answers 401 to the tokens in `expired`, and records all tokens."""

    def __init__(self, *expired: str, before_refusal: Callable[[], object] = lambda: None) -> None:
        self.expired = expired
        self.before_refusal = before_refusal
        self.tokens: list[str] = []

    def __call__(self, peer: Peer) -> None:
        token = peer.headers["authorization"].removeprefix("Bearer ")
        self.tokens.append(token)
        if token in self.expired:
            self.before_refusal()
            answer(peer, 401)
        elif "upgrade" in peer.headers:
            peer.upgrade()
            peer.status()
            peer.close()
        else:
            answer(peer, 200)


def answer(peer: Peer, code: int) -> None:
    peer.sock.sendall(b"HTTP/1.1 %d Reason\r\nConnection: close\r\nContent-Length: 3\r\n\r\n{}\n" % code)
    peer.linger()


@pytest.fixture
def connect(serve: Connect, certificates: Path, tmp_path: Path) -> Iterator[Connect]:
    """A client for a handler, by default with the credential plugin."""
    script = f"cd {tmp_path}; {PLUGIN}"
    plugin = {"exec": {"apiVersion": "v1", "command": "sh", "args": ["-c", script]}}

    def client(server: Server, user: dict[str, Any] = plugin) -> KubernetesApi:
        cluster = {"server": serve(server).url, "certificate-authority": str(certificates / "ca.pem")}
        document = {
            "current-context": "it",
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "clusters": [{"name": "it", "cluster": cluster}],
            "users": [{"name": "it", "user": user}],
        }
        (tmp_path / "kubeconfig").write_text(json.dumps(document))
        return clients.enter_context(opened(tmp_path / "kubeconfig"))

    with contextlib.ExitStack() as clients:
        yield client


def opened(kubeconfig: Path) -> contextlib.closing[KubernetesApi]:
    return contextlib.closing(KubernetesApi(load(kubeconfig).configuration))


def run_in_pod(api: KubernetesApi) -> None:
    with api.exec(PodRef("db", "pg-1", "postgres"), ["true"], stdin=False, stall_seconds=60) as stream:
        assert isinstance(stream.receive(), ExitStatus)


REQUESTS: dict[str, Callable[[KubernetesApi], object]] = {
    "read": lambda api: api.get(PODS, "db", "x"),
    "write": lambda api: api.patch(PODS, "db", "x", {}),
    "watch": lambda api: list(api.watch(PODS, "db", since="1", seconds=5)),
    "exec": run_in_pod,
}


@pytest.mark.parametrize("kind", REQUESTS)
def test_a_refused_request_is_repeated_with_a_new_token_which_is_then_kept(
    connect: Connect, kind: str
) -> None:
    server = Server("1")
    api = connect(server)

    REQUESTS[kind](api)
    REQUESTS[kind](api)

    assert server.tokens == ["1", "2", "2"]


@pytest.mark.parametrize("kind", REQUESTS)
def test_a_second_refusal_says_that_the_renewal_has_not_helped(connect: Connect, kind: str) -> None:
    server = Server("1", "2")

    with pytest.raises(ApiUnauthorized, match=r"did not accept .*, although they were just renewed"):
        REQUESTS[kind](connect(server))

    assert server.tokens == ["1", "2"]


def test_threads_that_are_refused_together_renew_once(connect: Connect) -> None:
    server = Server("1", before_refusal=threading.Barrier(len(REQUESTS), timeout=60).wait)
    api = connect(server)

    with ThreadPoolExecutor(len(REQUESTS)) as threads:
        list(threads.map(lambda request: request(api), REQUESTS.values()))

    assert server.tokens == ["1"] * 4 + ["2"] * 4


def test_a_token_file_that_is_replaced_during_a_request_is_read_again(
    connect: Connect, tmp_path: Path
) -> None:
    file = tmp_path / "token"
    file.write_text("old")
    server = Server("old", before_refusal=lambda: file.write_text("new"))

    connect(server, {"tokenFile": str(file)}).get(PODS, "db", "x")

    assert server.tokens == ["old", "new"]


def test_a_token_that_cannot_be_renewed_is_sent_once(connect: Connect) -> None:
    server = Server("fixed")

    with pytest.raises(ApiUnauthorized, match=r"in namespace db$"):
        connect(server, {"token": "fixed"}).get(PODS, "db", "x")

    assert server.tokens == ["fixed"]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with Lab.up(part="bare", members=1) as running:
        yield running


@pytest.mark.servers
def test_clients_of_one_kubeconfig_share_each_oidc_refresh(lab: Lab, tmp_path: Path) -> None:
    """The issuer accepts a refresh token only once, so the second client must take the saved tokens."""
    with Issuer(lab.state, lab.new_token) as issuer:
        kubeconfig = lab.write_kubeconfig(tmp_path / "kubeconfig", user=issuer.log_in())
        with opened(kubeconfig) as one, opened(kubeconfig) as other:
            for clients in ((one, other), (other, one), (other, one)):
                lab.expire_tokens()
                for api in clients:
                    api.list(CONFIG_MAPS, "db")

    assert issuer.refreshes == 3


@pytest.mark.servers
def test_a_failed_oidc_refresh_leaves_the_kubeconfig_and_shows_no_token(lab: Lab, tmp_path: Path) -> None:
    with Issuer(lab.state, lab.new_token) as issuer:
        user = issuer.log_in()
        kubeconfig = lab.write_kubeconfig(tmp_path / "kubeconfig", user=user)
        before = kubeconfig.read_text()
        issuer.refresh_token = "revoked"
        lab.expire_tokens()
        with opened(kubeconfig) as api, pytest.raises(ApiUnauthorized, match="invalid_grant") as caught:
            api.list(CONFIG_MAPS, "db")

    assert kubeconfig.read_text() == before
    config = user["auth-provider"]["config"]
    assert [key for key in ("id-token", "refresh-token") if config[key] in caught.value.message] == []


@pytest.mark.servers
def test_an_issuer_without_an_authority_in_the_kubeconfig_must_be_trusted_by_the_machine(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    with Issuer(lab.state, lab.new_token) as issuer:
        user = issuer.log_in()
        del user["auth-provider"]["config"]["idp-certificate-authority-data"]
        kubeconfig = lab.write_kubeconfig(tmp_path / "kubeconfig", user=user)
        lab.expire_tokens()
        with (
            opened(kubeconfig) as api,
            pytest.raises(ApiUnauthorized, match="the auth-provider of user admin failed"),
        ):
            api.list(CONFIG_MAPS, "db")
        assert issuer.discoveries == 0

        monkeypatch.setenv("SSL_CERT_FILE", str(lab.state.ca))
        with opened(kubeconfig) as api:
            api.list(CONFIG_MAPS, "db")

    assert issuer.refreshes == 1
    assert "idp-certificate-authority" not in kubeconfig.read_text()
