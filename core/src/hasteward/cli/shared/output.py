"""Settings for the output: its format, the log, the run report."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.config.setting import Kind, Setting, lasting, per_run
from hasteward.domain.option import LARGEST_PORT

if TYPE_CHECKING:
    from hasteward.config.resolve import Settings

#: Plugins could use this name before core did. So it is not reserved, and a plugin's option replaces it.
QUIET = lasting(
    "quiet",
    Kind.BOOLEAN,
    "Print only problems: warnings, gaps and errors. Listings, reports and a restore's result still appear.",
    short="-q",
)
#: for every command
BASIC = (
    lasting(
        "output",
        Kind.CHOICE,
        "Format of the result on standard output.",
        default="human",
        choices=("human", "wide", "json", "yaml", "jsonl", "prometheus"),
    ),
    lasting(
        "log_format",
        Kind.CHOICE,
        "Format of the messages on standard error.",
        default="text",
        choices=("text", "json"),
    ),
    per_run(
        "report",
        Kind.TEXT,
        "Write the result and all events to this file as JSON, even if the run fails.",
        env=("HASTEWARD_REPORT",),
        metavar="FILE",
        is_path=True,
    ),
    Setting(
        "no_color",
        Kind.BOOLEAN,
        "Print no colours, even on a terminal.",
        env=("NO_COLOR",),
        default=False,
    ),
    lasting(
        "verbose",
        Kind.BOOLEAN,
        "Also print every step, checksum and setting, and the traceback of an internal error.",
        short="-v",
    ),
    QUIET,
    per_run(
        "config",
        Kind.TEXT,
        "Configuration file. Default: ~/.config/hasteward/config.toml (XDG_CONFIG_HOME), then"
        " /etc/hasteward/config.toml.",
        env=("HASTEWARD_CONFIG",),
        metavar="FILE",
    ),
)
METRICS_PORT = lasting(
    "metrics_port", Kind.INTEGER, "Port of /metrics.", default=8080, metavar="PORT", maximum=LARGEST_PORT
)


def is_quiet(settings: Settings) -> bool:
    """Return whether only problems are printed. ``--verbose`` wins, unless only ``--quiet`` was typed."""
    if QUIET.name not in settings:
        return False
    quiet = settings.resolved(QUIET.name)
    if quiet.setting != QUIET or not quiet.value:
        return False
    verbose = settings.resolved("verbose")
    return not verbose.value or (quiet.origin.is_particular and not verbose.origin.is_particular)


def is_verbose(settings: Settings) -> bool:
    """Return whether all details are printed."""
    return "verbose" in settings and settings.flag("verbose") and not is_quiet(settings)
