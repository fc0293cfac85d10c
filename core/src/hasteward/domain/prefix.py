"""Command prefixes: the commands behind them, and short names for the place that they lead to."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Sequence
from pathlib import PurePosixPath

from hasteward.domain.command_secrets import masked_words
from hasteward.domain.saved import may_hold_secret

#: the options that take a value: of ssh, and of `exec` in docker, podman, compose and kubectl
_OF_SSH = frozenset(f"-{letter}" for letter in "BbcDEeFIiJLlmOoPpQRSWw")
_OF_EXEC = {"-u", "-e", "-w", "-n", "-c"} | {
    f"--{name}"
    for name in ("user", "env", "env-file", "workdir", "index", "namespace", "container", "context")
}
_WORDS = 2
#: another account, and a container of this machine's own daemon
_HERE = re.compile(
    r"((\S*/)?(runuser|sudo|doas)( -\w*u \S+| -\S*)* ?)?((\S*/)?(docker|podman)([ -]compose.*)? exec .*)?"
)
#: only another account of this machine
_ACCOUNT = re.compile(r"(runuser|sudo|doas)( -[Hn])* -u \w[\w.-]*( -[Hn])*( --)?")


def command_line(prefix: Sequence[str], argv: Sequence[str]) -> list[str]:
    """The prefix, then `argv`, quoted once for every ssh in the prefix, because each remote shell removes one
    level of quoting.

    The prefix itself is used as the user wrote it.
    """
    words = list(argv)
    for word in prefix:
        if PurePosixPath(word).name == "ssh":
            words = [*map(shlex.quote, words)]
    return [*prefix, *words]


def place_name(prefix: Sequence[str]) -> str:
    """``shop-db on db1`` for ``ssh db1 docker exec -i shop-db``; otherwise the beginning of the prefix."""
    prefix = masked_words(prefix)
    found = [container_name(prefix), _operand(prefix, "ssh", _OF_SSH).rpartition("@")[2]]
    if any(found):
        return " on ".join(filter(None, found))
    if only_switches_account(" ".join(prefix)):
        return " ".join(prefix)
    name = " ".join([*prefix[:_WORDS], "…"] if len(prefix) > _WORDS + 1 else prefix)
    return f"{prefix[0]} …" if may_hold_secret(name) else name  # manifests and run records keep it


def only_switches_account(prefix: str) -> bool:
    """Whether a prefix is as plain as ``runuser -u NAME --``. Its `place_name` is then the prefix itself."""
    return bool(_ACCOUNT.fullmatch(prefix))


def is_place(name: str, prefix: Sequence[str]) -> bool:
    """Whether a stored `place_name` is that of `prefix`. Older releases shortened every long prefix."""
    is_shortened = only_switches_account(" ".join(prefix)) and len(prefix) > _WORDS + 1
    return name == place_name(prefix) or (is_shortened and name == " ".join([*prefix[:_WORDS], "…"]))


def host_name(prefix: Sequence[str], this_machine: str) -> str:
    """The host that a prefix leads to, as a namespace: ``db1`` for ``ssh admin@db1.example.org``. Without
    ssh it is this machine. An address keeps all its parts, since its first one does not tell hosts apart.
    """
    host = (
        (_operand(prefix, "ssh", _OF_SSH) or this_machine).removeprefix("ssh://").rpartition("@")[2].lower()
    )
    short = host if re.fullmatch(r"[\d.]+(:\d+)?|.*:.*:.*", host) else re.split("[.:]", host)[0]
    return re.sub("[^a-z0-9]+", "-", short)[:63].strip("-")


def stays_here(prefix: Sequence[str]) -> bool:
    """Whether a prefix leads neither to another host nor into a container."""
    return not (container_name(prefix) or _operand(prefix, "ssh", _OF_SSH))


def is_this_machine(prefix: Sequence[str]) -> bool:
    """Whether a prefix surely leads to this machine, or into one of its containers."""
    return bool(_HERE.fullmatch(" ".join(prefix)))


def container_name(prefix: Sequence[str]) -> str:
    """The container, or the service of Compose, that a prefix leads into; "" if there is none."""
    return _operand(prefix, "exec", _OF_EXEC)


def _operand(prefix: Sequence[str], command: str, with_value: Collection[str]) -> str:
    """The first word after `command` that belongs to no option; "" if there is none."""
    words = iter(prefix)
    if not any(PurePosixPath(word).name == command for word in words):
        return ""
    for word in words:
        if word in with_value:
            next(words, "")
        elif not word.startswith("-"):
            return word
    return ""
