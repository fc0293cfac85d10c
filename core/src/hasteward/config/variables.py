"""Read the variables of a repository's backend: ``NAME=VALUE``, one per line."""

from __future__ import annotations

import re
import shlex
from contextlib import suppress
from pathlib import Path

from hasteward.adapters.small_file import read_small
from hasteward.domain.errors import InvalidInput
from hasteward.domain.text import NotText, text_of

_LINE = re.compile(r"(?:export\s+)?([A-Za-z_][A-Za-z0-9_]*)=(.*)")


def read(name: str, place: str) -> dict[str, str]:
    """Read the variables in the file `name`. `place` says where that name was given, for messages."""
    try:
        return parse(read_small(Path(name)), name)
    except OSError as error:
        raise _variables_error(f"{name} cannot be read: {error.strerror}", f"see {place}") from error


def parse(content: bytes, name: str) -> dict[str, str]:
    """Parse lines such as ``export NAME="value" # comment``.

    Quotes and comments work as in a shell; nothing else is interpreted. Errors name the source by `name`, and
    never quote the content, because it has secrets.
    """
    try:
        text = text_of(content)
    except NotText as error:
        raise _variables_error(f"{name} is not text: {error}", "save it again and choose UTF-8") from None
    variables = {}
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        match = _LINE.fullmatch(line.strip())
        value = _parse_value(match[2]) if match else None
        if match is None or value is None:
            raise _variables_error(
                f"{name}, line {number}, is not NAME=VALUE", "put quotes around a value with spaces"
            )
        variables[match[1]] = value
    return variables


def _parse_value(text: str) -> str | None:
    """Unquote the text after ``NAME=``, and drop a trailing comment. Returns None unless it is one word.

    The whole text is tried first, because the ``#`` in ``a#b`` or ``"a #b"`` starts no comment.
    """
    comment_starts = [comment.start() for comment in re.finditer(r"\s#", text)]
    for end in (len(text), *comment_starts):
        with suppress(ValueError):
            words = shlex.split(text[:end])
            if len(words) <= 1:
                return "".join(words)
    return None


def _variables_error(message: str, hint: str) -> InvalidInput:
    return InvalidInput(message, hint=hint, code="setting.variables")
