"""Settings that several commands share, by subject. A setting of one command is in that command's module.

A setting's name is its long flag with underscores, and also its key in the configuration file.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.shared.cluster import (
    ACCESS,
    ALL_NAMESPACES,
    CLUSTER,
    CONFIRM,
    CONTAINERS,
    DRY_RUN,
    ENGINE,
    FORCE,
    INSTANCE,
    NAME,
    NAMESPACE,
    VIA,
    WATCH,
    YES,
)
from hasteward.cli.shared.output import BASIC, QUIET
from hasteward.cli.shared.repository import REPOSITORY, SNAPSHOT
from hasteward.cli.shared.selection import DATABASE, PART, SELECTION, TABLE

if TYPE_CHECKING:
    from hasteward.plugins import Plugins

__all__ = [
    "ACCESS",
    "ALL_NAMESPACES",
    "BASIC",
    "CLUSTER",
    "COMMON",
    "CONFIRM",
    "CONTAINERS",
    "DATABASE",
    "DRY_RUN",
    "ENGINE",
    "FORCE",
    "INSTANCE",
    "NAME",
    "NAMESPACE",
    "PART",
    "REPOSITORY",
    "SELECTION",
    "SHARED",
    "SNAPSHOT",
    "TABLE",
    "VIA",
    "WATCH",
    "YES",
]

#: settings whose flags may also precede the command
COMMON = tuple(dict.fromkeys((*CLUSTER, *REPOSITORY, *BASIC)))
#: the shared settings whose names no plugin may use
SHARED = {
    setting.name: setting
    for setting in (*COMMON, YES, SNAPSHOT, ALL_NAMESPACES, WATCH, CONTAINERS)
    if setting != QUIET
}


def secret_variables(plugins: Plugins) -> set[str]:
    """Return the names of the environment variables that hold a secret of core or of a plugin."""
    variables: set[str] = set()
    for setting in SHARED.values():
        if setting.secret:
            variables.update(setting.env)
    for plugin in plugins.loaded:
        variables.update(option.env for option in plugin.options if option.secret)
    return variables
