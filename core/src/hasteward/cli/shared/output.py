"""Settings for the output: its format, the log, the run report."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting

#: for every command
BASIC = (
    Setting(
        "output",
        Kind.CHOICE,
        "Format of the answer on standard output.",
        env=("HASTEWARD_OUTPUT",),
        default="human",
        choices=("human", "wide", "json", "yaml", "jsonl", "prometheus"),
    ),
    Setting(
        "log_format",
        Kind.CHOICE,
        "Format of the messages on standard error.",
        env=("HASTEWARD_LOG_FORMAT",),
        default="text",
        choices=("text", "json"),
    ),
    Setting(
        "report",
        Kind.TEXT,
        "File to write the run report to: the JSON answer and every event, also when the run fails.",
        env=("HASTEWARD_REPORT",),
        metavar="FILE",
        in_file=False,
        is_path=True,
    ),
    Setting(
        "no_color",
        Kind.BOOLEAN,
        "Print no colours, even on a terminal.",
        env=("NO_COLOR",),
        default=False,
    ),
    Setting(
        "verbose",
        Kind.BOOLEAN,
        "Print more on standard error, and the traceback of an internal error.",
        short="-v",
        env=("HASTEWARD_VERBOSE",),
        default=False,
    ),
    Setting(
        "config",
        Kind.TEXT,
        "Configuration file (TOML). Default: hasteward/config.toml below XDG_CONFIG_HOME, else below /etc.",
        env=("HASTEWARD_CONFIG",),
        metavar="FILE",
        in_file=False,
    ),
)
METRICS_PORT = Setting(
    "metrics_port",
    Kind.INTEGER,
    "Port of /metrics.",
    env=("HASTEWARD_METRICS_PORT",),
    default=8080,
    metavar="PORT",
)
