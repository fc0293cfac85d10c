"""Removes secrets and data from a message of a server or its operator, so that it can be printed. Pure."""

from __future__ import annotations

import re

_MAX_LENGTH = 240
#: libpq quotes a part of a connection string that it cannot parse, and that may be the password
_CONNECTION_STRING = re.compile(r"(connection string[^:]*): .*", re.IGNORECASE)
#: quoted text is a value, unless the word before it says that it is a name. A value may contain quotes
#: itself, so everything up to the last quote is removed.
_QUOTED = re.compile(
    r"""\b((?:file|directory|parameter|slot|library|segment|module|program|name|at|to) "[^"\s=@]*")"""
    r"""|"(?:.*"|.*)|(?<!\w)'(?:.*'|.*)"""
)
_ASSIGNED_SECRET = re.compile(
    r"([\w-]*(?:pass|secret|token|key|sig|credential)[\w-]*\s*=\s*)\S+", re.IGNORECASE
)
_URL_CREDENTIALS = re.compile(r"(?<=://)\S*@")


def without_secrets(message: str) -> str:
    """Return the message on one short line, without quoted values or anything that looks like a credential.

    Quoted names, such as the name of a file or slot, are kept.
    """
    printable = "".join(char if char.isprintable() else " " for char in message)
    text = " ".join(printable.split())
    text = _CONNECTION_STRING.sub(r"\1", text)
    text = _QUOTED.sub(lambda match: match[1] or '"..."', text)
    text = _ASSIGNED_SECRET.sub(r"\1...", text)
    text = _URL_CREDENTIALS.sub("...@", text)
    return text if len(text) <= _MAX_LENGTH else f"{text[:_MAX_LENGTH]}..."
