"""Find and hide the passwords in a command that the user has configured, such as ``via`` or a hook."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from hasteward.domain.text import without_passwords

_MASK = "***"
#: how the name of a variable or option for a secret ends: PGPASSWORD, but not PGPASSFILE
_SENSITIVE_SUFFIX = r"(?:pass(?:word|wd|phrase)?|pwd?|secret|token|key|auth|sig)"
#: NAME=VALUE and HTTP headers
_ASSIGNMENT = re.compile(
    rf"(?:{_SENSITIVE_SUFFIX}=|(?:authorization|-key|-token): )(.+)", re.IGNORECASE | re.DOTALL
)
#: the word after these is a secret
_PRECEDES_SECRET = re.compile(r"--(?!no-|ask-)(?:\w+-)*(?:pass(?:word|phrase)?|secret|token)|<<<")
#: by program, the option that takes a password; ssh ends the options of sshpass
_PASSWORD_OPTIONS = {"sshpass": "-p", "redis-cli": "-a", "curl": "-u", "ssh": None}
#: -pPASSWORD of database clients, but neither a port nor a few options in one word
_ATTACHED_PASSWORD = re.compile(r"-p(?!\d+$)(.{4,})")


def secrets_in(command: str | Sequence[str]) -> set[str]:
    """Return the values in the command that look like secrets, including those inside ``sh -c``."""
    words = _split(command) if isinstance(command, str) else command
    secrets: set[str] = set()
    for position in range(len(words)):
        secrets |= _secrets_at(words, position)
    return secrets


def masked_words(words: Sequence[str]) -> tuple[str, ...]:
    """Return the words of a command with each secret replaced by ``***``."""
    masked = []
    for position, word in enumerate(words):
        shown = word
        for secret in sorted(_secrets_at(words, position), key=len, reverse=True):
            # Quoting in a script can spell the secret differently. Then the whole word is masked.
            shown = shown.replace(secret, _MASK) if secret in word else _MASK
        masked.append(without_passwords(shown))
    return tuple(masked)


def masked_text(command: str) -> str:
    """Return the command line with its secrets replaced by ``***``, or unchanged if it has none."""
    words = _split(command)
    masked = masked_words(words)
    return command if masked == words else masked_line(masked)


def masked_line(masked: Sequence[str]) -> str:
    """Join words that are masked already to a command line."""
    return " ".join(map(_quoted, masked))


def _quoted(word: str) -> str:
    """Quote a word for the shell, unless only the ``***`` in it would need quotes.

    The command may be quoted again as the value of a flag, and nested quotes are hard to read.
    """
    unmasked = word.replace(_MASK, "x")
    return word if shlex.quote(unmasked) == unmasked else shlex.quote(word)


def _split(command: str) -> tuple[str, ...]:
    """Split a command like a shell does, or at whitespace if its quoting is invalid."""
    try:
        return tuple(shlex.split(command))
    except ValueError:
        return tuple(command.split())


def _secrets_at(words: Sequence[str], position: int) -> set[str]:
    """Return the secrets in the word at `position`. A word that is itself a script is searched too."""
    word = words[position]
    secrets = set(_ASSIGNMENT.findall(word))
    secrets.update(_secret_arguments(words, position))
    if len(_split(word)) > 1:
        secrets |= secrets_in(word)
    return secrets - {""}


def _secret_arguments(words: Sequence[str], position: int) -> Iterator[str]:
    """Yield the secret in the word at `position`, if the surrounding words show that it holds one.

    Examples: ``echo SECRET | ...``, ``-u USER -p SECRET``, ``sshpass -p SECRET``, ``--token SECRET`` and
    ``CLIENT -pSECRET``. ``docker compose -pNAME`` is exempt, because that value is a project name.
    """
    word = words[position]
    earlier = [PurePosixPath(before).name for before in words[:position]]
    if not earlier:
        return
    previous = earlier[-1]
    is_piped = "|" in words[position + 1 : position + 2] and not {"echo", "printf"}.isdisjoint(earlier)
    follows_user = earlier[-3:-2] == ["-u"] and previous == "-p"
    attached = _ATTACHED_PASSWORD.fullmatch(word)
    programs = [name for name in earlier if name in _PASSWORD_OPTIONS]
    password_option = _PASSWORD_OPTIONS[programs[-1]] if programs else None
    if is_piped or follows_user or previous == password_option or _PRECEDES_SECRET.fullmatch(previous):
        yield word
    elif password_option and word.startswith(password_option):
        yield word.removeprefix(password_option)
    elif attached and previous != "compose":
        yield attached[1]
