"""The patterns of ``--exclude-path`` and ``--include-path``. They are restic's, so that it can apply them.

A pattern that begins with a slash is a full path; any other matches at every depth within a saved directory.
``*``, ``?`` and ``[a-z]`` stay within one name, ``**`` stands for any number of directories. What is in a
matching directory matches too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from hasteward import InvalidInput

#: a wildcard, a class of characters, an escaped character, or an ordinary one
_TOKEN = re.compile(r"([*?])|(\[(?!!)\^?+(?:[^][\\-](?:-[^][\\-])?)+\])|\\(.)|([^[\\])", re.DOTALL)


def escaped(name: str) -> str:
    """Escape the wildcards in `name`, so that as a pattern of restic or tar it matches only itself."""
    return re.sub(r"([\\*?\[])", r"\\\1", name)


@dataclass(frozen=True)
class Patterns:
    """Patterns relative to one directory. It is true if there are any."""

    relative: tuple[str, ...] = ()

    @classmethod
    def of(cls, patterns: Iterable[str], folder: str) -> Patterns:
        """Make the user's patterns relative to `folder`.

        A pattern without a leading slash matches at any depth. A full path outside `folder` is dropped.
        """
        prefixes = (f"{folder}/", f"{escaped(folder)}/")
        relative = []
        for pattern in patterns:
            if not pattern.startswith("/"):
                relative.append(f"**/{pattern}")
            elif prefix := next((prefix for prefix in prefixes if pattern.startswith(prefix)), ""):
                relative.append(pattern.removeprefix(prefix))
        return cls(tuple(relative))

    @classmethod
    def exactly(cls, paths: Iterable[str]) -> Patterns:
        """Return patterns that match these relative paths literally, and what is below them."""
        return cls(tuple(map(escaped, paths)))

    def __or__(self, other: Patterns) -> Patterns:
        return Patterns(tuple(dict.fromkeys((*self.relative, *other.relative))))

    def __bool__(self) -> bool:
        return bool(self.relative)

    def matches(self, path: str) -> bool:
        """Return whether `path`, or a directory above it, matches. It is relative to the directory."""
        return bool(self.relative) and self._regex.match(f"{path}/") is not None

    def begins_at(self, path: str) -> bool:
        """Return whether `path` matches, and no directory above it does."""
        above = path.rpartition("/")[0]
        return self.matches(path) and not (above and self.matches(above))

    @cached_property
    def _regex(self) -> re.Pattern[str]:
        return re.compile("|".join(map(_path_regex, self.relative)), re.DOTALL)


def _path_regex(pattern: str) -> str:
    """Translate a pattern into a regex for the beginning of a path that has a slash after each name."""
    return "".join("(?:[^/]+/)*" if name == "**" else f"{_name_regex(name)}/" for name in pattern.split("/"))


def _name_regex(name: str) -> str:
    """Translate one component of a pattern, such as ``*.log``, into a regex that matches no slash."""
    regex = ""
    position = 0
    while position < len(name):
        token = _TOKEN.match(name, position)
        if token is None:
            raise ValueError("a [ or \\ in it is incomplete; write \\[ for a bracket, and [^a] for not a")
        wildcard, characters, quoted, plain = token.groups()
        if wildcard:
            regex += "[^/]*" if wildcard == "*" else "[^/]"
        elif characters:
            regex += "(?!/)" + re.sub(r"[&~|]", r"\\\g<0>", characters)
        else:
            regex += re.escape(quoted or plain)
        position = token.end()
    return regex


def check_patterns(flag: str, patterns: Iterable[str], folders: Sequence[str]) -> None:
    """Raise InvalidInput if a pattern of the option `flag` is malformed, or lies outside of `folders`."""
    for pattern in patterns:
        try:
            _check_pattern(pattern, folders, any_name=flag == "--include-path")
        except (ValueError, re.error) as error:
            raise InvalidInput(f"{flag} {pattern!r} cannot be used: {error}", code="option.invalid") from None


def _check_pattern(pattern: str, folders: Sequence[str], *, any_name: bool) -> None:
    """Raise ValueError or re.error if the pattern is malformed, or lies outside of `folders`.

    `any_name` allows unprintable characters.
    """
    if {"", ".", ".."} & set(pattern.removeprefix("/").split("/")):
        raise ValueError("it is empty, or has //, . or .. in it")
    if pattern.startswith("!"):
        raise ValueError("a pattern cannot be negated; write \\! for a name that begins so")
    # a restore must be able to name every file; an exclusion is also stored with the backup
    if "\0" in pattern or not (any_name or pattern.isprintable()):
        raise ValueError("it has a character that is not printable; write ? for it")
    relative_patterns: list[str] = []
    for folder in folders:
        relative_patterns += Patterns.of([pattern], folder).relative
    if not relative_patterns:
        raise ValueError(f"it begins with a slash, but is not inside {' or '.join(folders)}")
    for relative in relative_patterns:
        re.compile(_path_regex(relative))
