"""Settings for what happens around runs and backups. They are not for one run, and so have no flags."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting
from hasteward.domain.option import OptionSpec

#: for the programs around a whole run, and around a job
HOOK_TIMEOUT = OptionSpec(
    "hook_timeout", "Seconds after which a hook program is killed.", Kind.SECONDS, 60.0, has_flag=False
)
BACKUP_HOOKS = (
    Setting(
        "before_backup",
        Kind.COMMAND,
        "Program to run before each backup of a cluster. If the program fails, no backup is made.",
        has_flag=False,
    ),
    Setting(
        "after_backup",
        Kind.COMMAND,
        "Program to run after each backup of a cluster, even a failed one.",
        has_flag=False,
    ),
)
AROUND_BACKUP = (
    *BACKUP_HOOKS,
    Setting(
        "backup_hook_timeout",
        Kind.SECONDS,
        "Seconds after which `before_backup` or `after_backup` is killed.",
        default=3600.0,
        has_flag=False,
    ),
    Setting(
        "backup_ping_url",
        Kind.TEXT,
        "URL to ping for each backup; may contain `{cluster}`, `{namespace}` and `{repository}`.",
        secret=True,
        has_flag=False,
    ),
)
