"""The text of the systemd units and of the line for cron. Paths and values stay text in both."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from hasteward.domain.errors import InvalidInput

#: by this, a file or a line is known as ours
MARK = "# written by hasteward timer install"
#: Debian's cron ignores a file with a longer command
_LONGEST_COMMAND = 990
#: a line cannot hold these, and the kinds of cron disagree about a backslash
_UNFIT = re.compile(r"[\x00-\x1f\x7f\\\ud800-\udfff]")

TIMER = f"""\
{MARK}
[Unit]
Description=Start the jobs of hasteward that are due

[Timer]
# The schedules are in hasteward's configuration. What was missed during a downtime is due.
OnCalendar=*:0/5
Persistent=true

[Install]
WantedBy=timers.target
"""


@dataclass(frozen=True, slots=True)
class Call:
    """What the timer starts, and with which variables."""

    argv: tuple[str, ...]
    environment: Mapping[str, str]

    def __post_init__(self) -> None:
        for word in (*self.argv, *self.environment.values()):
            if _UNFIT.search(word):
                raise InvalidInput(
                    f"a timer cannot hold {word!a}: it has a backslash, a control character or no UTF-8",
                    hint="use another path",
                    code="timer.invalid",
                )


def service(call: Call, *, system: bool) -> str:
    """The service, of the system or of a user."""
    program, *arguments = call.argv
    words = [program, *(word.replace("$", "$$") for word in arguments)]
    lines = [
        MARK,
        "[Unit]",
        "Description=Jobs of hasteward that are due",
        *(["Wants=network-online.target", "After=network-online.target"] if system else []),
        "",
        "[Service]",
        "Type=oneshot",
        *(f"Environment={_quoted(f'{name}={value}')}" for name, value in call.environment.items()),
        f"ExecStart={' '.join(map(_quoted, words))}",
        "# only hasteward is told to stop; it ends what it has started, and cleans up",
        "KillMode=mixed",
        "TimeoutStopSec=5min",
        "Nice=10",
        "SyslogIdentifier=hasteward",
        "# the journal gets what hasteward prints, but no lines for a start with nothing to do",
        "SyslogLevel=notice",
        "LogLevelMax=notice",
    ]
    return "\n".join(lines) + "\n"


def _quoted(word: str) -> str:
    escaped = word.replace("%", "%%").replace('"', '\\"')
    return escaped if re.fullmatch(r"[\w@%+=:,./-]+", word, re.ASCII) else f'"{escaped}"'


def cron_line(call: Call, user: str = "") -> str:
    """One line; `user` is for /etc/cron.d. The variables are part of it, so that no other line gets them."""
    variables = (f"{name}={shlex.quote(value)}" for name, value in call.environment.items())
    # shlex leaves a % without quotes, and cron takes the backslash away in either case
    command = " ".join([*variables, "nice", shlex.join(call.argv), MARK]).replace("%", "\\%")
    if len(command.encode()) > _LONGEST_COMMAND:
        raise InvalidInput(
            f"the command is longer than the {_LONGEST_COMMAND} bytes that cron takes",
            hint="run this again with a shorter PATH",
            code="timer.invalid",
        )
    return " ".join(filter(None, ["*/5 * * * *", user, command])) + "\n"
