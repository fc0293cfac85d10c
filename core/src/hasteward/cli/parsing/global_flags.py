"""Global flags: a script or a Job may pass the same ones to each of the main commands.

A command that has no use for one ignores it with a warning, or refuses it if that would mislead.
"""

from __future__ import annotations

from collections.abc import Iterable

from hasteward.cli.shared import ACCESS, COMMON, REPOSITORY, SNAPSHOT
from hasteward.config.setting import Kind, Setting, per_run

#: only the spelling of these flags; the commands that use them define their meaning
_OF_COMMANDS = (
    per_run("method", Kind.TEXT, "", short="-m", default="dump"),
    per_run("no_escrow", Kind.BOOLEAN, ""),
)
#: all flags that may precede the command
LEADING = (*COMMON, SNAPSHOT, *_OF_COMMANDS)
#: For `Command.ignores`, if the command changes or removes data. These select no data, so ignoring is safe.
HARMLESS_FLAGS = frozenset({"force", "no_escrow", "restic_password", "heal_timeout", "delete_timeout"})
#: For `Command.ignores`, if the command neither changes nor removes data.
GLOBAL_FLAGS = HARMLESS_FLAGS.union(
    ("engine", "cluster", "namespace", "backups_path", "instance", "method", "snapshot")
)
#: For `Command.ignores`, if the command opens no repository, but users give it the options of their backup.
REPOSITORY_FLAGS = frozenset(setting.name for setting in REPOSITORY if setting not in ACCESS)


def unused_flags(used: Iterable[Setting], ignores: frozenset[str]) -> list[Setting]:
    """Return the global flags that a command with the settings `used` does not have, by name or spelling.

    The parser adds them as hidden options, because scripts pass the same flags to every command.
    """
    taken: set[str] = set()
    for setting in used:
        taken.update(word for word in (setting.name, setting.flag, setting.short) if word)
    flags = (setting for setting in LEADING if setting.name in GLOBAL_FLAGS | ignores)
    return [setting for setting in flags if taken.isdisjoint((setting.name, setting.flag, setting.short))]
