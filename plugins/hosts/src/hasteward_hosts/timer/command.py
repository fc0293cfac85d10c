"""``hasteward timer install``, ``status`` and ``remove``."""

from __future__ import annotations

import os
import re
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import DRY_RUN, FORCE
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_hosts.timer.units import TimerCall

SCHEDULER = per_run(
    "scheduler",
    Kind.CHOICE,
    "Scheduler to use. Default: systemd if it is running, otherwise cron.",
    choices=("systemd", "cron"),
)
#: these say where programs, our restic, our state and the clusters are; none holds a secret
_KEPT_VARIABLES = (
    *("HOME", "PATH", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"),
    *("KUBECONFIG", "DOCKER_HOST", "DOCKER_CONTEXT", "CONTAINER_HOST", "CONTAINER_CONNECTION"),
    *("CONTAINERS_CONF", "CONTAINERS_CONF_OVERRIDE", "CONTAINERS_STORAGE_CONF", "PODMAN_CONNECTIONS_CONF"),
)
#: variables with settings or credentials, which the timer does not get
_LOST_PREFIXES = ("HASTEWARD_", "RESTIC_", "AWS_", "B2_", "AZURE_", "GOOGLE_", "RCLONE_")
#: a shell may have these for one task only, and they may hold a password or lead to another server
_SHELL_VARIABLES = r"TMPDIR|PG[A-Z_]+|SSL_CERT_(FILE|DIR)|(?i:(https?|all|no)_proxy)"
_DATA = "hasteward_hosts.timer.request:TimerData"
_FOREIGN = "Also replace or remove units and cron files that hasteward has not written."


def _timer_call(file: Path, inputs: Inputs, *, has_log_job: bool) -> TimerCall:
    """Return the command and environment with which the timer runs the due jobs of `file`."""
    from hasteward_hosts.alarm.folder import Alarm
    from hasteward_hosts.timer.units import LOG_JOBS, TimerCall

    environment = {name: os.environ[name] for name in _KEPT_VARIABLES if os.environ.get(name)}
    folders = (folder for folder in os.get_exec_path() if folder.startswith("/"))
    environment["PATH"] = ":".join(dict.fromkeys(folders))
    # -P: no module of the current directory is imported
    program = (sys.executable, "-P", "-m", "hasteward")
    log_flags = (LOG_JOBS, "skip") if has_log_job else ()
    argv = (*program, "run", "--due", "--quiet", *log_flags, "--config", str(file))
    alarm = Alarm.own()
    after: list[str] = []
    for engine in inputs.execution.plugins.engines.values():
        after += engine.info.services
    return TimerCall(argv, environment, str(alarm.script) if alarm else "", tuple(after))


def _warn_of_lost_variables(inputs: Inputs) -> None:
    """Warn of this shell's variables that the jobs may need, and that the timer will not have."""
    settings = inputs.settings
    if lost := sorted(
        name for name in os.environ if name.startswith(_LOST_PREFIXES) and name != "HASTEWARD_CONFIG"
    ):
        text = (
            f"the timer will not have {', '.join(lost)}: what the jobs need belongs in {settings.file.path}"
        )
        inputs.execution.warn("timer.variables", text)
    if lost := sorted(name for name in os.environ if re.fullmatch(_SHELL_VARIABLES, name)):
        where = (
            "set them with `systemctl edit hasteward.service` (for a log job also hasteward-logs.service), or"
            " for cron in /etc/environment"
        )
        text = f"the timer will not have {', '.join(lost)}: if the jobs need them, {where}"
        inputs.execution.warn("timer.variables", text)


def _install_work(inputs: Inputs) -> Work:
    """Check the configuration file and the environment, and return the work of ``timer install``."""
    from hasteward.cli.catalog import Catalog
    from hasteward.config.resolve import resolve_job
    from hasteward_hosts.jobs.config.tables import Jobs
    from hasteward_hosts.jobs.reporting.alarm import update_alarm
    from hasteward_hosts.timer.request import InstallTimerRequest
    from hasteward_hosts.timer.schedulers import schedulers
    from hasteward_hosts.timer.text import installed
    from hasteward_monitoring.url_probe import warn_of_notify_problems
    from hasteward_restic.program import find_program

    settings = inputs.settings
    if settings.file.path is None:
        raise InvalidInput(
            "there is no configuration file, and so no job",
            hint=Hint("write one: ", Suggestion("config init", help=True)),
            code="config.missing",
        )
    jobs = Jobs(inputs)
    planned = jobs.planned()  # a mistake in the file shows now, not at night
    _warn_of_lost_variables(inputs)
    warn_of_notify_problems(inputs)
    file = settings.file.path.absolute()
    call = _timer_call(file, inputs, has_log_job=len(jobs.names_without_logs) < len(jobs.names))
    run_settings = Catalog(lambda: inputs.execution.plugins).settings_of("run")
    update = partial(update_alarm, settings=resolve_job(run_settings, {}, {}, settings.file), planned=planned)
    # whoever can change one of these paths decides what the timer runs, so root's timer checks their owners
    places = (sys.executable, __file__, str(file), find_program().path, *call.environment["PATH"].split(":"))
    trusted = [Path(place) for place in places if os.access(place, os.F_OK)]
    name = settings.text("scheduler")
    force = settings.flag("force")
    request = InstallTimerRequest(schedulers(inputs.environment()), name, call, trusted, force, update)
    return Work(request, installed)


def _status_work(inputs: Inputs) -> Work:
    from hasteward_hosts.timer.request import TimerStatusRequest
    from hasteward_hosts.timer.schedulers import schedulers
    from hasteward_hosts.timer.text import status

    return Work(TimerStatusRequest(schedulers(inputs.environment())), status)


def _remove_work(inputs: Inputs) -> Work:
    from hasteward_hosts.timer.request import RemoveTimerRequest
    from hasteward_hosts.timer.schedulers import schedulers
    from hasteward_hosts.timer.text import removed

    return Work(RemoveTimerRequest(schedulers(inputs.environment()), inputs.settings.flag("force")), removed)


INSTALL = Command(
    _install_work,
    "The timer runs `hasteward run --due --quiet` every five minutes. The schedules stay in the"
    " configuration file, and jobs missed during downtime run afterwards. For root, the command writes units"
    " to /etc/systemd/system, or /etc/cron.d/hasteward. Other users get user units or a crontab entry. If"
    " hasteward cannot start or is killed, a shell script sends an alert to `notify` and `ping_url`. Jobs"
    " that save logs get a second timer, so that they wait for no other job.",
    settings=(SCHEDULER, DRY_RUN, FORCE),
    exit_codes={
        ExitCode.INVALID: "the configuration file is missing or invalid",
        ExitCode.DEPENDENCY: "restic is missing, or neither systemd nor cron is running",
        ExitCode.UNHEALTHY: "the timer is installed, but would not start",
        ExitCode.REFUSED: "another timer is already installed, or other users can modify files that root"
        " would run",
    },
    notes={
        "dry_run": "Print the systemd units or the cron entry, and change nothing.",
        "force": f"{_FOREIGN} Let root run what other users can change.",
    },
    data=_DATA,
    examples=("hasteward timer install", "hasteward timer install --scheduler cron --dry-run"),
)
STATUS = Command(
    _status_work,
    "`hasteward get jobs` shows when each job has run and is due next.",
    exit_codes={ExitCode.UNHEALTHY: "there is no timer, it would not start, or its last run has failed"},
    data=_DATA,
    without_file=True,
    examples=("hasteward timer status", "hasteward timer status --output json"),
)
REMOVE = Command(
    _remove_work,
    "A running job is not stopped. The configuration and the backups are kept.",
    settings=(DRY_RUN, FORCE),
    exit_codes={ExitCode.REFUSED: "hasteward has not written this timer"},
    notes={"force": _FOREIGN},
    data=_DATA,
    without_file=True,
    examples=("hasteward timer remove", "hasteward timer remove --dry-run"),
)
