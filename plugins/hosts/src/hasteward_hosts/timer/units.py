"""The text of the systemd units and of the cron line. Paths and values are quoted against expansion."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from hasteward.domain.errors import InvalidInput
from hasteward_hosts.alarm.folder import SCRIPT

#: by this, a file or a line is known as ours
MARK = "# written by hasteward timer install"
#: Debian's cron ignores a file with a longer command
_LONGEST_COMMAND = 990
#: a line cannot hold these, and the kinds of cron disagree about a backslash
_UNFIT = re.compile(r"[\x00-\x1f\x7f\\\ud800-\udfff]")
_AFTER = ("network-online.target", "remote-fs.target", "docker.service", "podman-restart.service")
_THROUGH_SHELL = ("/bin/sh", "-c", 'exec "$@"', "sh")

#: With ``skip`` after this flag, the jobs that save logs have a timer of their own.
LOG_JOBS = "--log-jobs"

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
LOG_TIMER = TIMER.replace("the jobs of", "the log jobs of")


@dataclass(frozen=True, slots=True)
class TimerCall:
    """The command that the timer starts, with its environment.

    `alarm` is the path of the script that runs afterwards, or "". `after` are systemd units to wait for.
    """

    argv: tuple[str, ...]
    environment: Mapping[str, str]
    alarm: str = ""
    after: tuple[str, ...] = ()

    @property
    def config(self) -> str:
        """The path of the configuration file. The command ends with ``--config FILE``."""
        return self.argv[-1]

    @property
    def for_logs(self) -> TimerCall | None:
        """The call of the second timer, which saves logs while other jobs run; None if there is none."""
        if LOG_JOBS not in self.argv:
            return None
        argv = list(self.argv)
        argv[argv.index(LOG_JOBS) + 1] = "only"
        return replace(self, argv=tuple(argv), alarm="")

    def __post_init__(self) -> None:
        """Raise InvalidInput for characters that a unit or a cron line cannot hold safely."""
        for word in (*self.argv, self.alarm, *self.environment.values()):
            if _UNFIT.search(word):
                raise InvalidInput(
                    f"a timer cannot hold {word!a}: it has a backslash, a control character or no UTF-8",
                    hint="use another path",
                    code="timer.invalid",
                )


def service(call: TimerCall, *, system: bool) -> str:
    """Return the text of the service unit. Only a `system` unit waits for the network and the databases."""
    ordering = ["Wants=network-online.target", f"After={' '.join((*_AFTER, *call.after))}"] if system else []
    alarm = [f"ExecStopPost=-{_command('/bin/sh', call.alarm)}"] if call.alarm else []
    lines = [
        MARK,
        "[Unit]",
        "Description=Jobs of hasteward that are due",
        *ordering,
        "",
        "[Service]",
        "Type=oneshot",
        *(f"Environment={_quoted(f'{name}={value}')}" for name, value in call.environment.items()),
        "# just after a boot, also the databases that systemd cannot wait for need time to start",
        "ExecStartPre=-/bin/sh -c 'IFS=. read -r up _ </proc/uptime; [ $$up -ge 120 ] || sleep 120'",
        "# under SELinux, systemd itself may not start a program in a home directory, but a shell may",
        f"ExecStart={_command(*_THROUGH_SHELL, *call.argv)}",
        *alarm,
        "# a run that was stopped is made up for",
        "SuccessExitStatus=130 SIGTERM",
        "# if the kernel kills a program that hasteward has started, only that job fails",
        "OOMPolicy=continue",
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


def _command(program: str, *arguments: str) -> str:
    """Return a command line for a systemd unit. ``$`` in arguments is doubled, so it is not expanded."""
    escaped = [word.replace("$", "$$") for word in arguments]
    return " ".join(_quoted(word) for word in (program, *escaped))


def _quoted(word: str) -> str:
    """Quote a word for a systemd unit, in which ``%`` would begin a specifier."""
    escaped = word.replace("%", "%%").replace('"', '\\"')
    return escaped if re.fullmatch(r"[\w@%+=:,./-]+", word, re.ASCII) else f'"{escaped}"'


def cron_lines(call: TimerCall, user: str = "") -> str:
    """Return the cron line of `call`, and the line for its logs if it has one."""
    return cron_line(call, user) + (cron_line(call.for_logs, user) if call.for_logs else "")


def cron_line(call: TimerCall, user: str = "") -> str:
    """Return the cron line that starts `call` every five minutes. `user` is needed in /etc/cron.d.

    The variables are part of the line, so that no other line gets them.
    """
    variables = (f"{name}={shlex.quote(value)}" for name, value in call.environment.items())
    alarm = [f"; /bin/sh {shlex.quote(call.alarm)} $?"] if call.alarm else []
    # shlex leaves a % without quotes, and cron takes the backslash away in either case
    command = " ".join([*variables, "nice", shlex.join(call.argv), *alarm, MARK]).replace("%", "\\%")
    if len(command.encode()) > _LONGEST_COMMAND:
        if alarm:  # backups without an alarm are better than none
            return cron_line(replace(call, alarm=""), user)
        raise InvalidInput(
            f"the command is longer than the {_LONGEST_COMMAND} bytes that cron takes",
            hint="run this again with a shorter PATH",
            code="timer.invalid",
        )
    return " ".join(filter(None, ["*/5 * * * *", user, command])) + "\n"


def installed_call(texts: Iterable[str]) -> TimerCall | None:
    """Parse the call, without variables, from a timer's units or cron line; None if they are not ours.

    The command looks like ``/usr/bin/python -P -m hasteward run --due --quiet --config FILE``.
    """
    for text in texts:
        if MARK not in text:
            continue
        unit_commands = " ".join(re.findall(r"^Exec(?:Start|StopPost)=(.*)", text, re.MULTILINE))
        if unit_commands:
            unescaped = unit_commands.replace("%%", "%").replace("$$", "$")
        else:
            unescaped = text.replace("\\%", "%")
        with suppress(ValueError, InvalidInput):
            words = shlex.split(unescaped)
            alarm = next((word for word in words if word.endswith(f"/{SCRIPT}")), "")
            python_index = words.index("-P") - 1
            file_index = words.index("--config") + 1
            if argv := words[python_index : file_index + 1]:
                return TimerCall(tuple(argv), {}, alarm)
    return None
