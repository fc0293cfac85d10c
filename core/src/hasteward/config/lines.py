"""Find the line of a key in a TOML text, which `tomllib` does not report."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, Sequence


def line_of(text: str, keys: Sequence[str]) -> int:
    """Return the number of the line where the key at the path `keys` begins.

    Parses the first line, the first two, and so on, until the result contains the key.
    """
    lines = text.replace("\r\n", "\n").split("\n")
    statement_start = 1
    for count in range(1, len(lines) + 1):
        try:
            document = tomllib.loads("\n".join(lines[:count]))
        except tomllib.TOMLDecodeError:
            continue  # in the middle of a value
        if _has_key_path(document, keys):
            return statement_start
        statement_start = count + 1
    raise KeyError(".".join(keys))


def _has_key_path(document: object, keys: Sequence[str]) -> bool:
    for key in keys:
        if not isinstance(document, Mapping) or key not in document:
            return False
        document = document[key]
    return True
