"""Uses MariaDB's own test files as input, keeping the statements that create and dropping the cleanup."""

from __future__ import annotations

import re
from collections.abc import Iterator

#: Statements that create or fill objects, not those that affect the server or other schemas.
_MAKES = re.compile(
    r"\s*(create\s+(or\s+replace\s+)?(algorithm|aggregate|definer|sql|table|view|trigger|procedure|function"
    r"|event|sequence|unique|fulltext|spatial|index)|insert|alter\s+table|set\s+(session\s+)?(names|sql_mode|@))",
    re.IGNORECASE,
)
#: Excluded: external files, other servers, slow or memory-hungry statements, and self-expiring events.
_NEVER = re.compile(
    r"data directory|outfile|infile|load_file|sleep\s*\(|benchmark\s*\("
    r"|engine\s*=?\s*(federated|connect|spider)|mysql\s*\.|information_schema\s*\.|performance_schema\s*\.|\$|definer\s*=\s*'|max_rows|seq_1_to_\d{5}"
    r"|\bends\b|schedule\s+at\b|repeat\s*\([^)]*\d{5}",
    re.IGNORECASE,
)
_END = "\n//hasteward//\n"


def statements(text: str) -> Iterator[str]:
    """Split a file into statements, following its delimiter changes."""
    delimiter, begun = ";", ""
    for line in text.splitlines():
        plain = line.strip()
        if not begun and (not plain or plain.startswith(("#", "--"))):
            continue
        if not begun and (found := re.match(r"delimiter\s+(\S+)", plain, re.IGNORECASE)):
            delimiter = found[1].removesuffix(delimiter) if found[1] != delimiter else delimiter
            continue
        begun += line + "\n"
        if plain.endswith(delimiter):
            yield begun.rstrip().removesuffix(delimiter)
            begun = ""


def script(schema: str, text: str) -> str:
    """A client script that creates all of a file's objects in `schema`."""
    wanted = [each for each in statements(text) if _MAKES.match(each) and not _NEVER.search(each)]
    name = schema.replace("`", "``")
    return f"CREATE DATABASE `{name}`; USE `{name}`;\nDELIMITER //hasteward//\n" + _END.join([*wanted, ""])
