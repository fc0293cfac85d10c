"""Decode text files in the encodings that editors use, and hide passwords in text. Pure."""

from __future__ import annotations

import codecs
import re

#: byte order marks; the longer ones first, because UTF-32-LE begins like UTF-16-LE
_MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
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
    encoding, start = _detect_encoding(raw)
    try:
        return raw[start:].decode(encoding)
    except UnicodeDecodeError as error:
        # not chained: the original error contains the bytes, which may be a password
        raise NotText(raw[: start + error.start].count(b"\n") + 1) from None


def _detect_encoding(raw: bytes) -> tuple[str, int]:
    """Return a file's encoding and the length of its byte order mark, which is 0 if it has none."""
    for mark, encoding in _MARKS:
        if raw.startswith(mark):
            return encoding, len(mark)
    return _guess_encoding(raw), 0


def _guess_encoding(raw: bytes) -> str:
    """Guess the encoding of a file without a byte order mark. Only UTF-16 text contains zero bytes."""
    if raw[1:2] == b"\0":
        return "utf-16-le"
    return "utf-16-be" if raw[:1] == b"\0" else "utf-8"


def others_may_read(mode: int) -> bool:
    """Return whether a file's mode lets its group or others read it."""
    return bool(mode & 0o044)


def may_hold_secret(text: str) -> bool:
    """Return whether a command or an option looks as if it contains a password or another secret."""
    return bool(_ASSIGNS_SECRET.search(text) or _PASSES_SECRET.search(text))


def without_passwords(text: str) -> str:
    """Return the text with the password of every URL replaced by ``***``."""
    return _USERINFO.sub(r"\1:***@", text)
