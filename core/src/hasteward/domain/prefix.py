"""A short name for the place that a command prefix leads to. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import PurePosixPath

#: the options that take a value: of ssh, and of `exec` in docker, podman, compose and kubectl
_OF_SSH = frozenset(f"-{letter}" for letter in "BbcDEeFIiJLlmOoPpQRSWw")
_OF_EXEC = {"-u", "-e", "-w", "-n", "-c"} | {
    f"--{name}"
    for name in ("user", "env", "env-file", "workdir", "index", "namespace", "container", "context")
}
_WORDS = 2


def place_name(prefix: Sequence[str]) -> str:
    """``shop-db on db1`` for ``ssh db1 docker exec -i shop-db``; otherwise the beginning of the prefix."""
    found = [_operand(prefix, "exec", _OF_EXEC), _operand(prefix, "ssh", _OF_SSH).rpartition("@")[2]]
    if any(found):
        return " on ".join(filter(None, found))
    return " ".join([*prefix[:_WORDS], "…"] if len(prefix) > _WORDS + 1 else prefix)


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
