"""The patterns of ``--exclude-path`` and ``--include-path``, which mean what they mean to restic.

A pattern is compared with the full path. One that begins with a slash matches from the root; any other at
every depth. ``*``, ``?`` and ``[a-z]`` stay within one name, ``**`` stands for any number of directories.
What is in a matching directory matches too.

This module alone decides what matches. restic and tar get only patterns that they cannot read otherwise.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import groupby, product

from hasteward import InvalidInput

_ANY_DEPTH = "**"
#: restic tries every length for each ``**``, so its time grows with the power of their number
_MAX_ANY_DEPTH = 4
#: a wildcard, a class of characters, an escaped character, or an ordinary one
_TOKEN = re.compile(r"([*?])|(\[(?!!)\^?+(?:[^][\\-](?:-[^][\\-])?)+\])|\\(.)|([^[\\])", re.DOTALL)


def escaped(name: str) -> str:
    """Escape the wildcards in `name`, so that as a pattern of restic or tar it matches only itself."""
    return name.replace("\\", "\\\\").replace("*", "\\*").replace("?", "\\?").replace("[", "\\[")


@dataclass(frozen=True)
class Patterns:
    """Patterns relative to one directory. It is true if there are any."""

    relative: tuple[str, ...] = ()

    @classmethod
    def of(cls, patterns: Iterable[str], folder: str) -> Patterns:
        """Make the user's patterns relative to `folder`. Those that match nothing in it are dropped."""
        relative: list[str] = []
        for pattern in patterns:
            relative += _relative_to(folder, pattern)
        return cls(tuple(dict.fromkeys(relative)))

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

    def for_restic(self) -> list[str]:
        """Return the patterns in a form that restic matches as we do, once the directory is put before them.

        In a full path with several ``**``, restic misses matches where a later one stands for no directory:
        ``/a/**/b/**/c`` does not match ``/a/b/c``. So each pattern is also given without each ``**``.
        """
        spelled = []
        for pattern in self.relative:
            names = _names(pattern)
            if names.count(_ANY_DEPTH) > 1:
                choices = [(name, "") if name == _ANY_DEPTH else (name,) for name in names]
                spelled += ["/".join(filter(None, chosen)) for chosen in product(*choices)]
            else:
                spelled.append("/".join(names))
        return list(dict.fromkeys(filter(None, spelled)))

    @cached_property
    def _regex(self) -> re.Pattern[str]:
        return re.compile("|".join(map(_path_regex, self.relative)), re.DOTALL)


def _names(pattern: str) -> list[str]:
    """Split a pattern at its slashes. Several ``**`` in a row count as one."""
    names: list[str] = []
    for name in pattern.split("/"):
        if name != _ANY_DEPTH or names[-1:] != [_ANY_DEPTH]:
            names.append(name)
    return names


def _relative_to(folder: str, pattern: str) -> Iterator[str]:
    """Yield what is left of `pattern` for the paths in `folder`, once the names of `folder` have matched.

    A pattern without a leading slash never matches everything just because of where the directory is.
    Otherwise ``cache`` would leave nothing of ``/var/cache/app``.
    """
    # The directory may be written as it is, though it has brackets in its name.
    if pattern.startswith(f"{folder}/"):
        yield "/".join(_names(pattern.removeprefix(f"{folder}/")))
        return
    is_full_path = pattern.startswith("/")
    names = _names(pattern[1:] if is_full_path else f"{_ANY_DEPTH}/{pattern}")
    matched = {0}
    for directory in filter(None, folder.split("/")):
        matched = _advance(names, matched, directory)
    for count in sorted(matched):
        rest = names[count:]
        is_everything = [name for name in rest if name != _ANY_DEPTH] in ([], ["*"])
        is_covered = count - 1 in matched and names[count - 1] == _ANY_DEPTH
        if rest and not is_covered and (is_full_path or count == 0 or not is_everything):
            yield "/".join(rest)


def _advance(names: Sequence[str], matched: Iterable[int], directory: str) -> set[int]:
    """Return how many of a pattern's `names` can be used up after one more `directory` of a path.

    `matched` are these numbers for the path above it.
    """
    counts = set()
    for count in matched:
        if names[count : count + 1] == [_ANY_DEPTH]:
            counts.add(count)
            count += 1  # noqa: PLW2901  it may also stand for no directory
        if count < len(names) and re.fullmatch(_name_regex(names[count]), directory, re.DOTALL):
            counts.add(count + 1)
    return counts


def _path_regex(pattern: str) -> str:
    """Translate a pattern into a regex for the beginning of a path that has a slash after each name.

    What follows a ``**`` is matched at its first place, in an atomic group. A later place cannot match where
    that fails, and trying them all would take exponential time.
    """
    regex = ""
    follows_any_depth = False
    for is_any_depth, names in groupby(pattern.split("/"), lambda name: name == _ANY_DEPTH):
        if not is_any_depth:
            run = "".join(f"{_name_regex(name)}/" for name in names)
            regex += f"(?>(?:[^/]++/)*?{run})" if follows_any_depth else f"(?>{run})"
        follows_any_depth = is_any_depth
    return regex


def _name_regex(name: str) -> str:
    """Translate one component of a pattern, such as ``*.log``, into a regex that matches no slash.

    As in `_path_regex`, what stands between two ``*`` is matched only at its first place.
    """
    between_stars = [""]
    position = 0
    while position < len(name):
        token = _TOKEN.match(name, position)
        if token is None:
            raise ValueError("a [ or \\ in it is incomplete; write \\[ for a bracket, and [^a] for not a")
        wildcard, characters, quoted, plain = token.groups()
        if wildcard == "*":
            between_stars.append("")
        elif wildcard:
            between_stars[-1] += "[^/]"
        elif characters:
            between_stars[-1] += "(?!/)" + re.sub(r"[&~|]", r"\\\g<0>", characters)
        else:
            between_stars[-1] += re.escape(quoted or plain)
        position = token.end()
    first, *others = between_stars
    if not others:
        return first
    *middle, last = others
    return first + "".join(f"(?>[^/]*?{piece})" for piece in middle) + f"[^/]*{last}"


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
    if _names(pattern).count(_ANY_DEPTH) > _MAX_ANY_DEPTH:
        raise ValueError(f"it has ** in more than {_MAX_ANY_DEPTH} places")
    relative_patterns: list[str] = []
    for folder in folders:
        relative_patterns += Patterns.of([pattern], folder).relative
    # A restore can also name a single file by its full path.
    if not relative_patterns and not (any_name and pattern in map(escaped, folders)):
        raise ValueError(f"it begins with a slash, but is not inside {' or '.join(folders)}")
    for relative in relative_patterns:
        re.compile(_path_regex(relative))
