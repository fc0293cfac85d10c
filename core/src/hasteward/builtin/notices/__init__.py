"""Hook programs, pings and notices: the observers that the user configures."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from hasteward.domain.option import Kind, OptionSpec, Value
from hasteward.hookspecs import ObserverSpec, hookimpl

#: they belong to a machine and not to a single run, so they have only variables and keys in the file
_option = partial(OptionSpec, has_flag=False)


@hookimpl
def options() -> tuple[OptionSpec, ...]:
    """The programs and URLs, and when they are used."""
    return (
        _option(
            "pre_hook",
            "Program to run before a run; if it does not exit with 0, the run is refused.",
            Kind.COMMAND,
        ),
        _option("post_hook", "Program to run after every run.", Kind.COMMAND),
        _option("error_hook", "Program to run after a run whose exit status is not 0.", Kind.COMMAND),
        _option("hook_timeout", "Seconds after which a hook program is killed.", Kind.SECONDS, 60.0),
        _option(
            "hook_verbs",
            "Commands with hook programs and notices.",
            Kind.LIST,
            ("backup", "restore", "repair", "undo", "run"),
        ),
        _option("ping_url", "URL to ping when a backup or `run` starts, succeeds or fails.", secret=True),
        _option("notice_url", "URL to send the run report to after a run.", secret=True),
        _option(
            "notice_when",
            "Send a notice after failed runs only, or after every run.",
            Kind.CHOICE,
            "failure",
            ("failure", "always"),
        ),
        _option("notice_timeout", "Seconds to wait for the answer to a ping or notice.", Kind.SECONDS, 10.0),
    )


@hookimpl
def observers(options: Mapping[str, Value], log: Callable[[str], None]) -> Mapping[str, ObserverSpec]:
    """Those that are configured."""
    from hasteward.builtin.notices.configured import configured

    return dict(configured(options, log))
