"""What a command line of restic is going to do. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

#: Restic's global flags without a value. Before the command, it gives every other flag the next word.
_SWITCHES = frozenset(
    {
        "--cleanup-cache",
        "--insecure-no-password",
        "--insecure-tls",
        "--json",
        "--no-cache",
        "--no-extra-verify",
        "--no-lock",
        "--quiet",
        "--verbose",
        "-q",
        "-v",
    }
)
_WITHOUT_REPOSITORY = frozenset(
    {"cache", "features", "generate", "help", "options", "self-update", "version"}
)
#: `tag` replaces each snapshot that it changes, and `key passwd` the key
_DELETING = frozenset(
    {
        "forget",
        "key passwd",
        "key remove",
        "migrate",
        "prune",
        "rebuild-index",
        "repair",
        "rewrite",
        "tag",
        "unlock",
    }
)


def needs_repository(arguments: Sequence[str]) -> bool:
    """Return whether restic would open a repository."""
    command = _command_words(arguments)[:1]
    asks_for_help = not {"-h", "--help"}.isdisjoint(_before_separator(arguments))
    return bool(command) and command[0] not in _WITHOUT_REPOSITORY and not asks_for_help


def can_delete(arguments: Sequence[str]) -> bool:
    """Return whether the command can delete snapshots, data, keys or locks of the repository."""
    words = _command_words(arguments)
    is_dry_run = not {"-n", "--dry-run"}.isdisjoint(_before_separator(arguments))
    return not is_dry_run and not _DELETING.isdisjoint((" ".join(words[:1]), " ".join(words[:2])))


def _before_separator(arguments: Sequence[str]) -> list[str]:
    return list(takewhile(lambda word: word != "--", arguments))


def _command_words(arguments: Sequence[str]) -> list[str]:
    """Return the words that are neither flags nor their values, as restic does to find its command."""
    words = []
    remaining = iter(_before_separator(arguments))
    for word in remaining:
        if not word.startswith("-"):
            words.append(word)
        elif _takes_next_word(word):
            next(remaining, None)
    return words


def _takes_next_word(flag: str) -> bool:
    has_value = "=" in flag or (not flag.startswith("--") and len(flag) > len("-o"))
    return not has_value and flag not in _SWITCHES
