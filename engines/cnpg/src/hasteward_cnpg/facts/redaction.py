"""Makes a message of a server or its operator fit to be printed. Pure."""

from __future__ import annotations

import re

_LONGEST = 240
#: libpq quotes a part of a connection string that it cannot parse, and that may be the password
_CONNECTION_STRING = re.compile(r"(connection string[^:]*): .*", re.IGNORECASE)
#: quoted text is a value, unless the word before it says that it is a name. A value may contain quotes
#: itself, so everything up to the last one goes.
_QUOTED = re.compile(
    r"""\b((?:file|directory|parameter|slot|library|segment|module|program|name|at|to) "[^"\s=@]*")"""
    r"""|"(?:.*"|.*)|(?<!\w)'(?:.*'|.*)"""
)
_ASSIGNED = re.compile(r"([\w-]*(?:pass|secret|token|key|sig|credential)[\w-]*\s*=\s*)\S+", re.IGNORECASE)
_IN_URL = re.compile(r"(?<=://)\S*@")


def without_secrets(message: str) -> str:
    """The message on one short line, without quoted values and without what looks like a credential."""
    text = " ".join("".join(char if char.isprintable() else " " for char in message).split())
    text = _CONNECTION_STRING.sub(r"\1", text)
    text = _QUOTED.sub(lambda found: found[1] or '"..."', text)
    text = _IN_URL.sub("...@", _ASSIGNED.sub(r"\1...", text))
    return text if len(text) <= _LONGEST else f"{text[:_LONGEST]}..."
