"""Run a credential plugin as kubectl does, so that it can talk to the user.

The official client connects a plugin to the user only if our standard output is a terminal.
"""

from __future__ import annotations

import codecs
import io
import json
import os
import subprocess
import threading
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from typing import IO, Any

from hasteward.ports.kubernetes_clients import Terminal

#: prefixes of variables that are not passed to a credential plugin
_PRIVATE_PREFIXES = ("HASTEWARD_", "RESTIC_")
#: a browser that the plugin has started can keep its standard error open
_LAST_WORDS_SECONDS = 1.0
_LAST_WORDS_LENGTH = 1000
_STDIN = 0


class PluginFailed(Exception):
    """A credential plugin gave no credentials. The message never quotes its standard output."""


def run_plugin(
    command: str, config: Mapping[str, Any], *, cluster: Mapping[str, Any] | None, terminal: Terminal | None
) -> dict[str, str]:
    """Run `command` with the ``exec`` entry of a kubeconfig, and return the status of its ExecCredential.

    `cluster` is passed on to the plugin. Without a `terminal`, nobody sees or answers it.
    """
    mode = config.get("interactiveMode")
    # A pipe on standard input holds our data, which the plugin must not read.
    is_interactive = terminal is not None and mode != "Never" and os.isatty(_STDIN)
    if mode == "Always" and not is_interactive:
        raise PluginFailed("its interactiveMode is Always, but standard input is not a terminal")
    spec = {"interactive": is_interactive} | ({"cluster": cluster} if cluster else {})
    request = {"apiVersion": config["apiVersion"], "kind": "ExecCredential", "spec": spec}
    variables = os.environ | {item["name"]: str(item["value"]) for item in config.get("env") or ()}
    variables = {name: value for name, value in variables.items() if not name.startswith(_PRIVATE_PREFIXES)}
    with terminal() if terminal else nullcontext(lambda _text: None) as show:
        try:
            process = subprocess.Popen(
                [command, *map(str, config.get("args") or ())],
                env=variables | {"KUBERNETES_EXEC_INFO": json.dumps(request)},
                stdin=None if is_interactive else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
            )
        except OSError as error:
            raise PluginFailed(f"{error.strerror}. {config.get('installHint') or ''}") from None
        output, last_words = _follow(process, show)
    if process.returncode:
        raise PluginFailed(f"exit status {process.returncode}. {last_words}")
    return _status(output, request["apiVersion"], last_words)


def _follow(process: subprocess.Popen[bytes], show: Callable[[str], None]) -> tuple[bytes, str]:
    """Show the standard error of a process until it exits. Return its output, and the end of what it said."""
    assert process.stdout  # noqa: S101 (it is a pipe)
    said: list[str] = []
    relay = threading.Thread(target=_relay, args=(process.stderr, show, said), daemon=True)
    relay.start()
    with process.stdout:
        output = process.stdout.read()
    process.wait()
    relay.join(_LAST_WORDS_SECONDS)
    return output, "".join(said)[-_LAST_WORDS_LENGTH:]


def _relay(stream: IO[bytes], show: Callable[[str], None], said: list[str]) -> None:
    """Pass on each piece at once, because a prompt ends without a line break."""
    pieces = iter(lambda: os.read(stream.fileno(), io.DEFAULT_BUFFER_SIZE), b"")
    with stream:
        for text in codecs.iterdecode(pieces, "utf-8", "replace"):
            said.append(text)
            show(text)


def _status(output: bytes, version: str, last_words: str) -> dict[str, str]:
    """Return the status of the ExecCredential that a plugin has printed."""
    try:
        answer = json.loads(output)
        answered_version, status = answer["apiVersion"], dict(answer["status"])
    except ValueError, TypeError, KeyError:
        raise PluginFailed(f"its output is not an ExecCredential. {last_words}") from None
    if answered_version != version:
        raise PluginFailed(f"it answered with {answered_version}, but the kubeconfig asks for {version}")
    return status
