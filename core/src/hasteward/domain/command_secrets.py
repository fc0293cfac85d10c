"""Find and hide the passwords in a command that the user has configured, such as ``via`` or a hook."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from hasteward.domain.saved import without_passwords

_MASK = "***"
#: how the name of a variable or option for a secret ends: PGPASSWORD, but not PGPASSFILE
_NAME = r"(?:pass(?:word|wd|phrase)?|pwd?|secret|token|key|auth|sig)"
#: NAME=VALUE and HTTP headers
_ASSIGNMENT = re.compile(rf"(?:{_NAME}=|(?:authorization|-key|-token): )(.+)", re.IGNORECASE | re.DOTALL)
#: the word after these is a secret
_ANNOUNCEMENT = re.compile(r"--(?!no-|ask-)(?:\w+-)*(?:pass(?:word|phrase)?|secret|token)|<<<")
#: by program, the option that takes a password; ssh ends the options of sshpass
_OPTIONS = {"sshpass": "-p", "redis-cli": "-a", "curl": "-u", "ssh": None}
#: -pPASSWORD of database clients, but neither a port nor a few options in one word
_ATTACHED = re.compile(r"-p(?!\d+$)(.{4,})")


def secrets_in(command: str | Sequence[str]) -> set[str]:
    """The values that the command seems to pass on as secrets, also inside ``sh -c``."""
    words = _split(command) if isinstance(command, str) else command
    return {secret for position in range(len(words)) for secret in _secrets_at(words, position)}


def masked_words(words: Sequence[str]) -> tuple[str, ...]:
    """The command with ``***`` for its secrets."""
    masked = []
    for position, word in enumerate(words):
        shown = word
        for secret in sorted(_secrets_at(words, position), key=len, reverse=True):
            # in a script, quotes can spell the secret differently
            shown = shown.replace(secret, _MASK) if secret in word else _MASK
        masked.append(without_passwords(shown))
    return tuple(masked)


def masked_text(command: str) -> str:
    """`masked_words` for a command in one text. A command without secrets keeps its spelling."""
    words = _split(command)
    masked = masked_words(words)
    return command if masked == words else " ".join(map(_quoted, masked))


def _quoted(word: str) -> str:
    """The mask alone gets no quotes: quoted again as the value of a flag, they would be hard to read."""
    unmasked = word.replace(_MASK, "x")
    return word if shlex.quote(unmasked) == unmasked else shlex.quote(word)


def _split(command: str) -> tuple[str, ...]:
    try:
        return tuple(shlex.split(command))
    except ValueError:
        return tuple(command.split())


def _secrets_at(words: Sequence[str], position: int) -> set[str]:
    word = words[position]
    secrets = set(_ASSIGNMENT.findall(word))
    secrets.update(_secret_arguments(words, position))
    if len(_split(word)) > 1:
        secrets |= secrets_in(word)
    return secrets - {""}


def _secret_arguments(words: Sequence[str], position: int) -> Iterator[str]:
    """The word, or its end, if the words around it show that it is a secret."""
    word = words[position]
    earlier = [PurePosixPath(before).name for before in words[:position]]
    if not earlier:
        return
    is_piped = "|" in words[position + 1 : position + 2] and not {"echo", "printf"}.isdisjoint(earlier)
    follows_user = earlier[-3:-2] == ["-u"] and earlier[-1] == "-p"
    programs = [name for name in earlier if name in _OPTIONS]
    option = _OPTIONS[programs[-1]] if programs else None
    if is_piped or follows_user or earlier[-1] == option or _ANNOUNCEMENT.fullmatch(earlier[-1]):
        yield word
    elif option and word.startswith(option):
        yield word.removeprefix(option)
    elif earlier[-1] != "compose" and (attached := _ATTACHED.fullmatch(word)):
        yield attached[1]
