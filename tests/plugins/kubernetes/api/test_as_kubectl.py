"""For each kubeconfig in the table, hasteward and kubectl reach the same server as the same user."""

from __future__ import annotations

import base64
import os
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml
from exec_server import Peer

from hasteward.domain.errors import HastewardError
from hasteward.ports.kubernetes import PODS, ExitStatus, PodRef
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.kubeconfig import default_namespace
from hasteward_kubernetes.api.rest import KubernetesApi

pytestmark = pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")

Connect = Callable[..., Any]
POD = PodRef("db", "pg-1", "postgres")


class CredentialRecorder:
    """Accepts every request and records its credentials."""

    def __init__(self) -> None:
        self.seen: list[list[tuple[str, str]]] = []

    def __call__(self, peer: Peer) -> None:
        told = [(name.lower(), value) for name, _, value in (line.partition(": ") for line in peer.lines)]
        self.seen.append(sorted(one for one in told if one[0].startswith(("authorization", "impersonate"))))
        if "upgrade" in peer.headers:
            peer.upgrade()
            peer.status()
            peer.close()
        else:
            peer.answer(200, b'{"kind": "Pod", "apiVersion": "v1"}')


@dataclass
class Folder:
    """The directory for a case's files."""

    path: Path
    server: str
    other: str
    certificates: Path
    environment: dict[str, str] = field(default_factory=dict)

    def config(self, user: dict[str, Any] | None = None, **changes: Any) -> dict[str, Any]:
        """A kubeconfig whose context is `main`; `changes` are the cluster's."""
        cluster = {"server": self.server, "certificate-authority": str(self.certificates / "ca.pem")}
        cluster |= {key.replace("_", "-"): value for key, value in changes.items()}
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "main",
            "clusters": [{"name": "c", "cluster": {k: v for k, v in cluster.items() if v is not None}}],
            "users": [{"name": "u", "user": {"token": "abc"} if user is None else user}],
            "contexts": [{"name": "main", "context": {"cluster": "c", "user": "u", "namespace": "shop"}}],
        }

    def write(self, name: str, content: dict[str, Any] | str | bytes) -> Path:
        file = self.path / name
        file.parent.mkdir(exist_ok=True)
        text = yaml.safe_dump(content) if isinstance(content, dict) else content
        file.write_bytes(text if isinstance(text, bytes) else text.encode())
        return file

    def encoded(self, name: str) -> str:
        return base64.b64encode((self.certificates / name).read_bytes()).decode()


def first_current_context(folder: Folder) -> str:
    second = folder.config({"token": "second"}, server=folder.other)
    second["current-context"] = "other"
    second["contexts"].append({"name": "other", "context": {"cluster": "c", "user": "u"}})
    return f"{folder.write('a', folder.config())}:{folder.write('b', second)}"


def first_user_of_a_name(folder: Folder) -> str:
    second = folder.config({"token": "second", "as": "somebody"})
    return f"{folder.write('a', folder.config())}:{folder.write('b', second)}"


def current_context_in_the_second_file(folder: Folder) -> str:
    first = folder.config()
    first["current-context"] = ""
    second = {"current-context": "main", "users": None, "clusters": None, "contexts": []}
    return f"{folder.write('a', first)}:{folder.write('b', second)}"


def empty_and_missing_files(folder: Folder) -> str:
    return f"{folder.write('empty', '')}::/nowhere/config:{folder.write('a', folder.config())}"


def acting_as_somebody_else(folder: Folder) -> str:
    user = {"token": "t", "as": "jane", "as-uid": "7", "as-groups": ["dba", "on-call"]}
    return str(folder.write("a", folder.config(user | {"as-user-extra": {"why/how": ["night", "shift"]}})))


def token_file_with_a_newline(folder: Folder) -> str:
    folder.write("secret/token", "from-a-file\n")
    return str(folder.write("a", folder.config({"tokenFile": "secret/token"})))


def token_and_token_file(folder: Folder) -> str:
    folder.write("token", "from-a-file")
    return str(folder.write("a", folder.config({"tokenFile": "token", "token": "written-here"})))


def password(folder: Folder) -> str:
    return str(folder.write("a", folder.config({"username": "jane", "password": "a:b c"})))


def certificate_as_data(folder: Folder) -> str:
    pem = folder.encoded("client.pem")
    user = {"client-certificate-data": pem, "client-key-data": pem}
    authority = {"certificate_authority": None, "certificate_authority_data": folder.encoded("ca.pem")}
    return str(folder.write("a", folder.config(user, **authority)))


def certificate_beside_the_file(folder: Folder) -> str:
    for name in ("ca.pem", "client.pem"):
        folder.write(f"pki/{name}", (folder.certificates / name).read_bytes())
    user = {"client-certificate": "pki/client.pem", "client-key": "pki/client.pem"}
    return str(folder.write("a", folder.config(user, certificate_authority="pki/ca.pem")))


def no_verification(folder: Folder) -> str:
    config = folder.config(certificate_authority=None, insecure_skip_tls_verify=True)
    return str(folder.write("a", config))


def another_server_name(folder: Folder) -> str:
    return str(folder.write("a", folder.config(tls_server_name="kube.example")))


def a_plugin(folder: Folder) -> str:
    kind = "client.authentication.k8s.io/v1"
    answer = f'{{"apiVersion": "{kind}", "kind": "ExecCredential", "status": {{"token": "of-a-plugin"}}}}'
    file = folder.write("bin/login", f"#!/bin/sh\necho '{answer}'\n")
    file.chmod(0o755)
    plugin = {"apiVersion": kind, "command": "./bin/login", "interactiveMode": "Never"}
    return str(folder.write("a", folder.config({"exec": plugin})))


def windows_line_ends_and_a_mark(folder: Folder) -> str:
    text = yaml.safe_dump(folder.config()).replace("\n", "\r\n")
    return str(folder.write("a", text.encode("utf-8-sig")))


def json_with_tabs(folder: Folder) -> str:
    import json

    return str(folder.write("a", json.dumps(folder.config(), indent="\t")))


SAME = [
    first_current_context,
    first_user_of_a_name,
    current_context_in_the_second_file,
    empty_and_missing_files,
    acting_as_somebody_else,
    token_file_with_a_newline,
    token_and_token_file,
    password,
    certificate_as_data,
    certificate_beside_the_file,
    no_verification,
    another_server_name,
    a_plugin,
    windows_line_ends_and_a_mark,
    json_with_tabs,
]


def kubectl(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["kubectl", *words], capture_output=True, text=True, check=False, timeout=60)


@pytest.fixture
def folder(
    serve: Connect, certificates: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> tuple[Folder, CredentialRecorder, CredentialRecorder]:
    for name in list(os.environ):
        if name.upper().endswith("_PROXY") or name.startswith("KUBE"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    right, wrong = CredentialRecorder(), CredentialRecorder()
    return Folder(tmp_path, serve(right).url, serve(wrong).url, certificates), right, wrong


@pytest.mark.parametrize("case", SAME, ids=lambda case: case.__name__)
def test_we_authenticate_as_the_same_user_as_kubectl(
    folder: tuple[Folder, CredentialRecorder, CredentialRecorder],
    case: Callable[[Folder], str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    files, right, wrong = folder
    monkeypatch.setenv("KUBECONFIG", case(files))

    told = kubectl("get", "--raw", "/api/v1/namespaces/db/pods/pg-1")
    client = KubernetesApi(load().configuration)
    client.get(PODS, "db", "pg-1")
    with client.exec(POD, ["true"], stdin=False, stall_seconds=20) as stream:
        assert isinstance(stream.receive(), ExitStatus)
    client.close()

    assert told.returncode == 0, told.stderr
    assert wrong.seen == []
    assert [right.seen[0]] * 3 == right.seen
    assert default_namespace(None, None) == load().namespace == "shop"


def a_tab(folder: Folder) -> str:
    text = yaml.safe_dump(folder.config()).replace("- cluster:\n", "- cluster:\n\t", 1)
    return str(folder.write("a", text))


def two_users_of_a_name(folder: Folder) -> str:
    config = folder.config()
    config["users"] *= 2
    return str(folder.write("a", config))


def groups_without_a_user(folder: Folder) -> str:
    return str(folder.write("a", folder.config({"token": "hunter2", "as-groups": ["dba"]})))


def a_user_that_is_not_there(folder: Folder) -> str:
    config = folder.config()
    config["users"] = []
    return str(folder.write("a", config))


def a_token_file_that_is_not_there(folder: Folder) -> str:
    return str(folder.write("a", folder.config({"tokenFile": "gone"})))


def a_key_that_is_no_base64(folder: Folder) -> str:
    user = {"client-certificate-data": "hunter2!", "client-key-data": "hunter2!"}
    return str(folder.write("a", folder.config(user)))


REFUSED = [
    (a_tab, "line [0-9]+ is not YAML: it is indented with a tab"),
    (two_users_of_a_name, "two users called u"),
    (groups_without_a_user, "no 'as'"),
    (a_user_that_is_not_there, "user u, which is not there"),
    (a_token_file_that_is_not_there, "gone cannot be read: No such file"),
    (a_key_that_is_no_base64, "client-certificate-data of user u is not base64"),
]


@pytest.mark.parametrize(("case", "words"), REFUSED, ids=lambda case: getattr(case, "__name__", ""))
def test_what_kubectl_refuses_we_refuse_and_quote_no_secret(
    folder: tuple[Folder, CredentialRecorder, CredentialRecorder],
    case: Callable[[Folder], str],
    words: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    files, right, _ = folder
    monkeypatch.setenv("KUBECONFIG", case(files))

    assert kubectl("get", "--raw", "/api").returncode != 0
    with pytest.raises(HastewardError, match=words) as caught:
        load()

    assert right.seen == []
    assert str(files.path) in caught.value.message
    assert "hunter2" not in caught.value.message


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_a_file_as_windows_saves_it_is_read(
    folder: tuple[Folder, CredentialRecorder, CredentialRecorder], encoding: str
) -> None:
    files, _, _ = folder
    file = files.write("a", yaml.safe_dump(files.config()).encode(encoding))

    assert load(file).configuration.host == files.server
