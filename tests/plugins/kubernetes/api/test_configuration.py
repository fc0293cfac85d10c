"""Loading the server address and credentials, and the errors when that fails."""

from __future__ import annotations

import base64
import contextlib
import json
import logging
import os
import ssl
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml
from exec_server import Peer, make_certificates

from hasteward.domain.errors import DependencyError, InvalidInput
from hasteward.ports.kubernetes import PODS, ApiUnauthorized, ApiUnavailable, ExitStatus, PodRef
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi

POD = PodRef("db", "pg-1", "postgres")
Connect = Callable[..., Any]


@pytest.fixture(autouse=True)
def _outside_a_pod(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("KUBECONFIG", "KUBERNETES_SERVICE_HOST", "HTTPS_PROXY", "https_proxy"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))


def write(folder: Path, server: str, user: dict[str, Any], **cluster: Any) -> Path:
    """A kubeconfig with one context called `main`."""
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "main",
        "clusters": [{"name": "c", "cluster": {"server": server, **cluster}}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "main", "context": {"cluster": "c", "user": "u", "namespace": "db"}}],
    }
    file = folder / "kubeconfig"
    file.write_text(yaml.safe_dump(config))
    return file


def plugin(folder: Path, script: str) -> dict[str, Any]:
    file = folder / "login-helper"
    file.write_text(f"#!/bin/sh\n{script}\n")
    file.chmod(0o755)
    return {
        "exec": {
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": str(file),
            "interactiveMode": "Never",
        }
    }


def credential(**status: str) -> str:
    answer = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status}
    return f"cat <<'END'\n{json.dumps(answer)}\nEND"


class HeaderRecorder:
    """A handler that accepts every request and records its Authorization header."""

    def __init__(self) -> None:
        self.seen: list[str | None] = []

    def __call__(self, peer: Peer) -> None:
        self.seen.append(peer.headers.get("authorization"))
        if "upgrade" in peer.headers:
            peer.upgrade()
            peer.status()
            peer.close()
        else:
            peer.answer(200, b"{}")


def use(file: Path) -> None:
    """One REST call and one exec."""
    client = KubernetesApi(load(file).configuration, sleep=lambda _: None)
    assert client.get(PODS, "db", "pg-1") == {}
    with client.exec(POD, ["true"], stdin=False, stall_seconds=5) as stream:
        assert isinstance(stream.receive(), ExitStatus)
    client.close()


def test_a_static_token_works_for_rest_and_exec(serve: Connect, certificates: Path, tmp_path: Path) -> None:
    recorder = HeaderRecorder()
    authority = str(certificates / "ca.pem")
    use(write(tmp_path, serve(recorder).url, {"token": "abc"}, **{"certificate-authority": authority}))
    assert recorder.seen == ["Bearer abc", "Bearer abc"]


def test_a_client_certificate_works_for_rest_and_exec(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    recorder = HeaderRecorder()
    pem = str(certificates / "client.pem")
    server = serve(recorder, ask_client=True)
    file = write(
        tmp_path,
        server.url,
        {"client-certificate": pem, "client-key": pem},
        **{"certificate-authority": str(certificates / "ca.pem"), "tls-server-name": "kube.example"},
    )
    use(file)
    assert recorder.seen == [None, None]


def test_an_unknown_ca_is_rejected_for_rest_and_exec(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    server = serve(HeaderRecorder())
    file = write(
        tmp_path, server.url, {"token": "t"}, **{"certificate-authority": str(certificates / "strange.pem")}
    )
    client = KubernetesApi(load(file).configuration)
    with pytest.raises(ApiUnavailable, match="certificate was not accepted") as caught:
        client.get(PODS, "db", "x")
    assert caught.value.code == "kubernetes.tls"
    with (
        pytest.raises(ApiUnavailable, match="certificate was not accepted"),
        client.exec(POD, ["true"], stdin=False, stall_seconds=1),
    ):
        pass


def test_a_wrong_server_name_is_refused_and_skipping_verification_is_obeyed(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    recorder = HeaderRecorder()
    server = serve(recorder)
    wrong = {"certificate-authority": str(certificates / "ca.pem"), "tls-server-name": "other.example"}
    with pytest.raises(ApiUnavailable, match="certificate was not accepted"):
        use(write(tmp_path, server.url, {"token": "t"}, **wrong))
    use(write(tmp_path, server.url, {"token": "t"}, **{"insecure-skip-tls-verify": True}))
    assert len(recorder.seen) == 2


def test_an_exec_plugin_gives_the_token_and_is_asked_again_when_it_expires(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    recorder = HeaderRecorder()
    count = tmp_path / "count"
    expired = credential(token="tok", expirationTimestamp="2020-01-01T00:00:00Z")
    user = plugin(tmp_path, f"echo x >>{count}\n{expired}")
    use(write(tmp_path, serve(recorder).url, user, **{"certificate-authority": str(certificates / "ca.pem")}))
    assert recorder.seen == ["Bearer tok", "Bearer tok"]
    assert len(count.read_text().split()) >= 3


def test_an_exec_plugin_may_give_a_client_certificate(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    pem = (certificates / "client.pem").read_text()
    user = plugin(tmp_path, credential(clientCertificateData=pem, clientKeyData=pem))
    server = serve(HeaderRecorder(), ask_client=True)
    use(write(tmp_path, server.url, user, **{"certificate-authority": str(certificates / "ca.pem")}))


def test_a_client_certificate_that_an_exec_plugin_has_renewed_is_used_for_the_next_request(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    def issue(folder: Path, ends: str) -> dict[str, Any]:
        pem = (folder / "client.pem").read_text()
        answer = credential(clientCertificateData=pem, clientKeyData=pem, expirationTimestamp=ends)
        return plugin(tmp_path, answer)

    # the server refuses the first certificate, as it does one that has expired
    make_certificates(tmp_path)
    user = issue(tmp_path, "2020-01-01T00:00:00Z")
    server = serve(HeaderRecorder(), ask_client=True)
    file = write(tmp_path, server.url, user, **{"certificate-authority": str(certificates / "ca.pem")})
    with contextlib.closing(KubernetesApi(load(file).configuration, sleep=lambda _: None)) as client:
        with pytest.raises(ApiUnavailable):
            client.get(PODS, "db", "pg-1")
        issue(certificates, "2999-01-01T00:00:00Z")

        assert client.get(PODS, "db", "pg-1") == {}


def id_token(expires: int) -> str:
    claims = base64.urlsafe_b64encode(json.dumps({"exp": expires}).encode()).decode().rstrip("=")
    return f"head.{claims}.signature"


EXPIRED, FRESH = id_token(1), id_token(2**33)
OIDC = """\
current-context: on
clusters:
- name: '1.20'
  cluster:
    server: https://127.0.0.1:1
    insecure-skip-tls-verify: true
contexts:
- name: on
  context:
    cluster: '1.20'
    user: 1.10
users:
- name: 1.10
  user:
    auth-provider:
      name: oidc
      config:
        client-id: us
        client-secret: secret
        idp-issuer-url: {url}
        idp-certificate-authority: {authority}
        id-token: {token}
        refresh-token: first
"""


@pytest.fixture
def oidc(serve: Connect, certificates: Path) -> str:
    """A kubeconfig whose token has expired, and is refreshed by a server of the test."""

    def issuer(peer: Peer) -> None:
        while len(peer.rest) < int(peer.headers.get("content-length", 0)):
            peer.rest += peer.sock.recv(4096)
        tokens = {"access_token": "a", "id_token": FRESH, "refresh_token": "second"}
        peer.answer(200, json.dumps(tokens | {"token_endpoint": f"{server.url}/token"}).encode())

    server = serve(issuer)
    return OIDC.format(url=server.url, authority=certificates / "ca.pem", token=EXPIRED)


@pytest.mark.parametrize("form", ["yaml", "json with tabs", "utf-16"])
def test_an_oidc_refresh_changes_only_the_tokens_of_the_kubeconfig(
    oidc: str, tmp_path: Path, form: str
) -> None:
    if form == "json with tabs":
        oidc = json.dumps(yaml.load(oidc, yaml.BaseLoader), indent="\t") + "\n"  # noqa: S506 - only text
    file = tmp_path / "kubeconfig"
    file.write_text(oidc, encoding="utf-16" if form == "utf-16" else "utf-8")

    load(file)

    assert file.read_text() == oidc.replace(EXPIRED, FRESH).replace("first", "second")


def test_an_oidc_refresh_replaces_the_kubeconfig_as_a_whole_and_keeps_its_link_and_mode(
    oidc: str, tmp_path: Path
) -> None:
    file, link = tmp_path / "kubeconfig", tmp_path / "link"
    file.write_text(oidc)
    file.chmod(0o640)
    link.symlink_to(file)

    with file.open() as old:
        load(link)
        assert old.read() == oidc

    assert FRESH in file.read_text()
    assert (link.is_symlink(), file.stat().st_mode & 0o777) == (True, 0o640)
    assert sorted(tmp_path.iterdir()) == [file, link]


@pytest.mark.parametrize(
    ("script", "words"),
    [
        ("echo token has expired, log in >&2; exit 7", r"exit status 7\. token has expired, log in"),
        ("echo not json", "its output is not an ExecCredential"),
        (credential(), "missing token or clientCertificateData"),
        ("echo no session >&2", "not an ExecCredential. no session"),
    ],
    ids=["exits 7", "not json", "no credentials", "no output"],
)
def test_a_failing_exec_plugin_is_an_error_and_never_an_anonymous_request(
    tmp_path: Path, script: str, words: str, capfd: pytest.CaptureFixture[str]
) -> None:
    handlers = list(logging.getLogger().handlers)
    with pytest.raises(DependencyError, match=f"login-helper of the kubeconfig failed: .*{words}") as caught:
        load(write(tmp_path, "https://127.0.0.1:1", plugin(tmp_path, script)))
    assert caught.value.code == "kubeconfig.exec_plugin"
    assert logging.getLogger().handlers == handlers
    assert capfd.readouterr() == ("", "")


def test_an_exec_plugin_that_is_not_installed_is_named(tmp_path: Path) -> None:
    user = {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "no-such-helper"}}
    with pytest.raises(DependencyError, match=r"no-such-helper.*No such file"):
        load(write(tmp_path, "https://127.0.0.1:1", user))


def test_an_exec_plugin_that_fails_later_fails_that_call(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    user = plugin(tmp_path, credential(token="tok", expirationTimestamp="2020-01-01T00:00:00Z"))
    recorder = HeaderRecorder()
    file = write(
        tmp_path, serve(recorder).url, user, **{"certificate-authority": str(certificates / "ca.pem")}
    )
    client = KubernetesApi(load(file).configuration)
    plugin(tmp_path, "echo session over >&2; exit 1")
    with pytest.raises(DependencyError, match="session over"):
        client.get(PODS, "db", "pg-1")
    assert recorder.seen == []


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "empty"),
        ("just words", "cannot be used"),
        ("- a\n- b\n", "cannot be used"),
        ("a: [\ntoken: hunter2", "is not YAML"),
        ("current-context: x\ncontexts: [{name: x, context: {cluster: gone}}]\nclusters: []\n", "gone"),
        ("current-context: x\ncontexts: [{name: x, context: {}}]\nclusters: []\n", "cluster"),
        (
            """{current-context: x, contexts: [{name: x, context: {cluster: c}}],
            clusters: [{name: c, cluster: {a: 1}}]}""",
            "names no server",
        ),
    ],
)
def test_a_broken_kubeconfig_gives_a_one_line_error(tmp_path: Path, text: str, words: str) -> None:
    file = tmp_path / "broken"
    file.write_text(text)
    with pytest.raises(InvalidInput, match=words) as caught:
        load(file)
    assert caught.value.code == "kubeconfig.broken"
    assert "\n" not in caught.value.message
    assert "hunter2" not in caught.value.message


def test_a_kubeconfig_that_is_not_there_is_named(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="nowhere does not exist") as caught:
        load(tmp_path / "nowhere")
    assert caught.value.code == "kubeconfig.missing"


def test_a_missing_authority_file_is_named(tmp_path: Path) -> None:
    file = write(tmp_path, "https://x", {}, **{"certificate-authority": "gone.pem"})
    with pytest.raises(InvalidInput, match=r"gone\.pem"):
        load(file)


def test_an_unknown_context_lists_the_known_ones(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="has no context prod") as caught:
        load(write(tmp_path, "https://x", {}), "prod")
    assert caught.value.hint == "there are: main"


def test_no_current_context_asks_for_one(tmp_path: Path) -> None:
    file = write(tmp_path, "https://x", {})
    file.write_text(file.read_text().replace("current-context: main", "current-context: ''"))
    with pytest.raises(InvalidInput, match="no current context") as caught:
        load(file)
    assert caught.value.code == "kubeconfig.context"
    assert load(file, "main").namespace == "db"


def test_the_default_rules_are_those_of_kubectl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(InvalidInput, match="no Kubernetes cluster is configured"):
        load()
    file = write(tmp_path, "https://one", {"token": "t"})
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").write_text(file.read_text().replace("https://one", "https://two"))
    assert load().configuration.host == "https://two"
    monkeypatch.setenv("KUBECONFIG", f"/nowhere/config:{file}")
    access = load()
    assert access.configuration.host == "https://one"
    assert access.source.startswith("context main of ")


def test_a_kubeconfig_that_cannot_be_reached_is_not_skipped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next file may name another cluster. A loop stands for a closed directory, which root can enter."""
    (tmp_path / "loop").symlink_to("loop")
    first, second = tmp_path / "loop/config", write(tmp_path, "https://other", {"token": "t"})
    monkeypatch.setenv("KUBECONFIG", f"{first}:{second}")

    for given in (None, first):
        with pytest.raises(InvalidInput, match=r"loop/config.*symbolic links"):
            load(given)


def test_in_a_pod_a_kubeconfig_comes_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As in kubectl, the service account is only the fallback."""
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    monkeypatch.setenv("KUBECONFIG", str(write(tmp_path, "https://one", {"token": "t"})))
    assert load().configuration.host == "https://one"
    (tmp_path / "kubeconfig").write_text("")
    with pytest.raises(InvalidInput, match="service account of this pod"):
        load()


def test_a_pod_without_its_token_says_so(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    with pytest.raises(InvalidInput, match="service account of this pod cannot be used") as caught:
        load()
    assert caught.value.code == "kubeconfig.service_account"


def test_a_token_file_that_vanished_is_said_plainly(tmp_path: Path) -> None:
    def refresh() -> str:
        return (tmp_path / "token").read_text()

    configuration = load(write(tmp_path, "https://127.0.0.1:1", {"token": "t"})).configuration
    configuration.credentials.header = refresh
    with pytest.raises(ApiUnauthorized, match=r"could not be refreshed: .*No such file"):
        KubernetesApi(configuration).get(PODS, "db", "x")


def test_a_token_file_is_read_again_when_it_was_rotated(
    serve: Connect, certificates: Path, tmp_path: Path
) -> None:
    recorder, token = HeaderRecorder(), tmp_path / "token"
    token.write_text("first\n")
    authority = {"certificate-authority": str(certificates / "ca.pem")}
    client = KubernetesApi(
        load(write(tmp_path, serve(recorder).url, {"tokenFile": "token"}, **authority)).configuration
    )
    client.get(PODS, "db", "x")
    token.write_text("second\n")
    client.get(PODS, "db", "x")
    token.unlink()
    client.get(PODS, "db", "x")
    assert recorder.seen == ["Bearer first", "Bearer second", "Bearer second"]


def test_a_token_that_cannot_be_sent_is_not_shown(tmp_path: Path) -> None:
    configuration = load(write(tmp_path, "https://127.0.0.1:1", {"token": "hunter2\nmore"})).configuration
    with pytest.raises(ApiUnauthorized, match="contain a line break") as caught:
        KubernetesApi(configuration).get(PODS, "db", "x")
    assert "hunter2" not in f"{caught.value} {caught.value.__cause__} {caught.value.__context__}"


@pytest.mark.parametrize("certificates", [{"key_identifiers": False}], indirect=True)
def test_a_certificate_without_key_identifiers_is_accepted(
    serve: Connect, certificates: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Python rejects certificates without key identifiers, but kubectl accepts them."""
    usual = ssl.create_default_context

    def strict(**options: Any) -> ssl.SSLContext:
        context = usual(**options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)
    recorder = HeaderRecorder()
    authority = {"certificate-authority": str(certificates / "ca.pem")}
    use(write(tmp_path, serve(recorder).url, {"token": "t"}, **authority))
    assert len(recorder.seen) == 2


def test_the_official_client_is_not_imported_before_it_is_used() -> None:
    code = "import sys, hasteward_kubernetes.api.rest, hasteward_kubernetes.api.configuration;"
    code += "sys.exit('kubernetes' in sys.modules or 'websocket' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


@pytest.mark.parametrize(
    ("no_proxy", "expected"),
    [
        ("", "http://proxy.invalid:3128"),
        ("other.invalid", "http://proxy.invalid:3128"),
        ("other.invalid,.cluster.invalid", ""),
    ],
)
def test_the_proxy_of_the_environment_is_used_unless_the_server_is_exempt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, no_proxy: str, expected: str
) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "proxy.invalid:3128")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    monkeypatch.delenv("no_proxy", raising=False)

    access = load(write(tmp_path, "https://api.cluster.invalid", {"token": "t"}))

    assert access.configuration.proxy == expected


def test_an_http_proxy_from_the_kubeconfig_overrides_the_environment(
    serve: Connect, certificates: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    import socket
    import threading

    recorder = HeaderRecorder()
    target = serve(recorder)
    tunnels: list[str] = []

    def proxy(peer: Peer) -> None:
        # read_request took "CONNECT host:port": its second word is the target
        tunnels.append(peer.path)
        host, _, port = peer.path.rpartition(":")
        with socket.create_connection((host, int(port))) as onward:
            peer.sock.sendall(b"HTTP/1.1 200 OK\r\n\r\n")

            def back() -> None:
                with contextlib.suppress(OSError):
                    while data := onward.recv(65536):
                        peer.sock.sendall(data)

            thread = threading.Thread(target=back)
            thread.start()
            with contextlib.suppress(OSError):
                while data := peer.sock.recv(65536):
                    onward.sendall(data)
                onward.shutdown(socket.SHUT_RDWR)
            thread.join()

    through = serve(proxy, tls=False)
    authority = {"certificate-authority": str(certificates / "ca.pem")}
    use(write(tmp_path, target.url, {"token": "t"}, **authority, **{"proxy-url": through.url}))
    assert len(tunnels) == 2
    # A proxy in the kubeconfig takes precedence over NO_PROXY.
    monkeypatch.setenv("NO_PROXY", "*")
    use(write(tmp_path, target.url, {"token": "t"}, **authority, **{"proxy-url": through.url}))
    assert len(tunnels) == 4
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    use(write(tmp_path, target.url, {"token": "t"}, **authority))
    assert len(tunnels) == 4
    assert len(recorder.seen) == 6


def test_a_missing_exec_plugin_is_reported_with_its_install_hint(tmp_path: Path) -> None:
    user = {"exec": {"apiVersion": "v1", "command": "no-such-helper", "installHint": "apt install helper"}}
    with pytest.raises(DependencyError, match=r"No such file or directory\. apt install helper"):
        load(write(tmp_path, "https://127.0.0.1:1", user))


def test_an_exec_plugin_that_needs_a_terminal_is_not_started_without_one(tmp_path: Path) -> None:
    user = plugin(tmp_path, credential(token="t"))
    user["exec"]["interactiveMode"] = "Always"
    with pytest.raises(DependencyError, match="standard input is not a terminal"):
        load(write(tmp_path, "https://127.0.0.1:1", user))


def test_a_browser_that_an_exec_plugin_has_started_is_not_waited_for(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "quit")
    user = plugin(tmp_path, f"cat {tmp_path}/quit >&2 &\n{credential(token='t')}")
    credentials = load(write(tmp_path, "https://127.0.0.1:1", user)).configuration.credentials
    (tmp_path / "quit").write_text("")
    assert credentials.header() == "Bearer t"


def test_an_exec_plugin_gets_the_cluster_and_its_own_variables_but_not_our_secrets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RESTIC_PASSWORD", "secret")
    script = f'echo "$PROFILE$RESTIC_PASSWORD $KUBERNETES_EXEC_INFO" >{tmp_path}/seen\n'
    user = plugin(tmp_path, script + credential(token="t"))
    user["exec"] |= {"provideClusterInfo": True, "env": [{"name": "PROFILE", "value": "prod"}]}
    extensions = [{"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}]
    load(write(tmp_path, "https://127.0.0.1:1", user, extensions=extensions))
    variables, request = (tmp_path / "seen").read_text().split(" ", 1)
    cluster = {"server": "https://127.0.0.1:1", "config": {"audience": "a"}}
    assert (variables, json.loads(request)["spec"]) == ("prod", {"interactive": False, "cluster": cluster})
