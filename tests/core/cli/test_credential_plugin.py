"""A credential plugin talks to the user, whatever happens to standard output."""

from __future__ import annotations

import json
import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.no_cover, pytest.mark.usefixtures("clean_environment")]

TRIAGE = [sys.executable, "-m", "hasteward", "triage", "-e", "cnpg", "-c", "pg", "-n", "db"]
FAILED = "the credential plugin sh of the kubeconfig failed: "


def command(folder: Path, script: str, **more: str) -> list[str]:
    """A command whose kubeconfig has `script` as its credential plugin."""
    plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", script]}
    config = {
        "current-context": "main",
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "u", "user": {"exec": plugin | more}}],
        "contexts": [{"name": "main", "context": {"cluster": "c", "user": "u"}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(config))
    return [*TRIAGE, "--kubeconfig", str(folder / "kubeconfig"), "--output", "json"]


def error_of(output: bytes) -> str:
    [error] = json.loads(output)["errors"]
    return error["message"]


def test_the_user_sees_a_prompt_and_answers_it_although_the_output_is_redirected(tmp_path: Path) -> None:
    script = 'printf "Code: " >&2; read code; echo "$code is wrong" $KUBERNETES_EXEC_INFO >&2; exit 3'
    screen, terminal = pty.openpty()
    argv = command(tmp_path, script)
    with subprocess.Popen(argv, stdin=terminal, stdout=subprocess.PIPE, stderr=terminal) as child:
        os.close(terminal)
        seen = b""
        while not seen.endswith(b"Code: "):
            seen += os.read(screen, 4096)
        os.write(screen, b"4711\n")
        output, _ = child.communicate()
    os.close(screen)

    assert child.returncode == 4
    assert error_of(output).startswith(f"{FAILED}exit status 3. Code: 4711 is wrong")
    assert '"spec": {"interactive": true}' in error_of(output)


def test_without_a_terminal_its_words_are_shown_and_it_cannot_read_our_input(tmp_path: Path) -> None:
    argv = command(tmp_path, 'echo "open the login page$(cat)" >&2; exit 1')
    result = subprocess.run(argv, input=b"our dump", capture_output=True, check=False)

    assert result.stderr.startswith(b"open the login page\n")
    assert error_of(result.stdout) == f"{FAILED}exit status 1. open the login page"


def test_the_structured_log_stays_json(tmp_path: Path) -> None:
    argv = [*command(tmp_path, "echo log in again >&2; exit 1"), "--log-format", "json"]
    result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False)

    assert "log in again" in [json.loads(line).get("message") for line in result.stderr.splitlines()]
