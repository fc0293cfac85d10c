"""Decode text files in the encodings that editors use, and hide passwords in text. Pure."""

from __future__ import annotations

import json
import re

#: ``://user:`` and the password: up to the last @ before the path. If the password contains a slash and no
#: port follows the colon, up to the last @ of the text.
_USERINFO = re.compile(r"""(://[^/@\s:"']*):(?:[^/\s"']*@|(?!\d*(?:[/?#\s"']|$))[^\s"']*@)""")
_ASSIGNS_SECRET = re.compile(r"(pass(word|wd|phrase)?|pwd?|secret|token|key|auth|sig)=", re.IGNORECASE)
_PASSES_SECRET = re.compile(
    r"sshpass|(^|[\s;\x22\x27]|bin/)(echo|printf) |<<<| --?(pass|pw|token|secret)", re.IGNORECASE
)


class NotText(ValueError):
    """The bytes are not text in a known encoding. `line` is the first line that cannot be decoded."""

    def __init__(self, line: int) -> None:
        super().__init__(f"line {line} is not in UTF-8")
        self.line = line


def text_of(raw: bytes) -> str:
    """Decode a file: UTF-8, or UTF-16 as Windows saves it, without the byte order mark."""
    try:
        return raw.decode(json.detect_encoding(raw))
    except UnicodeDecodeError as error:
        # not chained: the original error contains the bytes, which may be a password
        raise NotText(error.object[: error.start].count(b"\n") + 1) from None


def others_may_read(mode: int) -> bool:
    """Return whether a file's mode lets its group or others read it."""
    return bool(mode & 0o044)


def may_hold_secret(text: str) -> bool:
    """Return whether a command or an option looks as if it contains a password or another secret."""
    return bool(_ASSIGNS_SECRET.search(text) or _PASSES_SECRET.search(text))


def without_passwords(text: str) -> str:
    """Return the text with the password of every URL replaced by ``***``."""
    return _USERINFO.sub(r"\1:***@", text)
