"""Hook programs, pings, notices and messages: the observers that the user configures."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.shared.hooks import HOOK_TIMEOUT
from hasteward.config.setting import Setting, setting_of
from hasteward.domain.option import Kind, OptionSpec, Value
from hasteward.hookspecs import CommandSpec, ObserverHooks, hookimpl

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.run import RunPart

#: These options belong to a machine and not to a single run, so they have no command-line flags.
_option = partial(OptionSpec, has_flag=False)


@hookimpl
def options() -> tuple[OptionSpec, ...]:
    """Declare the settings for hook programs and notification URLs, and for when they are used."""
    return (
        _option(
            "pre_hook",
            "Program to run before a command. If it fails, the command is refused.",
            Kind.COMMAND,
        ),
        _option("post_hook", "Program to run after every run.", Kind.COMMAND),
        _option("error_hook", "Program to run after a run whose exit status is not 0.", Kind.COMMAND),
        HOOK_TIMEOUT,
        _option(
            "hook_verbs",
            "Commands that trigger hooks, webhooks and notifications.",
            Kind.LIST,
            ("backup", "restore", "repair", "undo", "run"),
        ),
        _option("ping_url", "URL to ping when a backup or `run` starts, succeeds or fails.", secret=True),
        _option("notice_url", "Webhook URL that receives the report of a run.", secret=True),
        _option(
            "notice_when",
            "Call the webhook after failed runs only, or after every run.",
            Kind.CHOICE,
            "failure",
            ("failure", "always"),
        ),
        _option("notify", "Apprise URLs for notifications by email or chat.", Kind.LIST, secret=True),
        _option(
            "notify_when",
            "Notify only on failure and recovery, or after every run.",
            Kind.CHOICE,
            "change",
            ("change", "always"),
        ),
        _option(
            "notice_timeout",
            "Seconds to wait for the reply to a ping, webhook or notification.",
            Kind.SECONDS,
            10.0,
        ),
    )


def setting(name: str) -> Setting:
    """Return this plugin's option `name` as a setting, so that ``notify test`` can read it too."""
    return next(setting_of(option, plugin="notices") for option in options() if option.name == name)


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``notify test``."""
    return (
        CommandSpec(
            "notify test",
            "Send a test notification by email or chat.",
            f"{__name__}.command:COMMAND",
            section="Schedules and notifications",
        ),
    )


@hookimpl
def observers(options: Mapping[str, Value], log: Callable[[str], None]) -> Mapping[str, ObserverHooks]:
    """Return the observers that the user has configured, by name."""
    from hasteward_notices.observer_setup import configured_observers

    return dict(configured_observers(options, log))


@hookimpl
def remind(inputs: Inputs, standing: Collection[str], parts: Sequence[RunPart]) -> None:
    """Send reminders and undelivered messages while no job is due.

    `parts` are the problems that the host's status check has just found. `standing` names the jobs whose
    earlier alarms still count.
    """
    from hasteward_notices.observer_setup import send_due

    send_due(inputs, standing, parts)
