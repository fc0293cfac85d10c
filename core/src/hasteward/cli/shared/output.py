"""Settings for the output: its format, the log, the run report."""

from __future__ import annotations

from hasteward.config.setting import Kind, Setting, lasting, per_run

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
        "Print more on standard error, and the traceback of an internal error.",
        short="-v",
    ),
    per_run(
        "config",
        Kind.TEXT,
        "Configuration file. Default: ~/.config/hasteward/config.toml (XDG_CONFIG_HOME), then"
        " /etc/hasteward/config.toml.",
        env=("HASTEWARD_CONFIG",),
        metavar="FILE",
    ),
)
METRICS_PORT = lasting("metrics_port", Kind.INTEGER, "Port of /metrics.", default=8080, metavar="PORT")
