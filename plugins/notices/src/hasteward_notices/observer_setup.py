"""Make the observers from the options."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from hasteward.cli.catalog import installed
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.hookspecs import ObserverHooks

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.run import RunPart
    from hasteward_notices.messages import Messages


def configured_observers(
    options: Mapping[str, Any], log: Callable[[str], None]
) -> Iterator[tuple[str, ObserverHooks]]:
    """Yield the name and observer of the configured hook programs, ping, notice and messages.

    A run that a hook program has started gets no observers, so that hooks cannot recurse. `log` receives
    the output of the hook programs.
    """
    hooks = {name: options.get(f"{name}_hook") for name in ("pre", "post", "error")}
    programs = {name: argv for name, argv in hooks.items() if argv}
    ping = options.get("ping_url")
    notice = options.get("notice_url")
    if "HASTEWARD_HOOK" in os.environ or not (programs or ping or notice or options.get("notify")):
        return
    commands = _validated_commands(options["hook_verbs"])
    if programs:
        from hasteward_monitoring.hook_programs import HookPrograms, HookStage

        by_moment = {HookStage(name): argv for name, argv in programs.items()}
        yield "hooks", HookPrograms(by_moment, commands, options["hook_timeout"], os.environ, log)
    if ping or notice:
        # only now, because importing urllib takes 30 ms
        from hasteward_monitoring.ping import checked_url
        from hasteward_notices.http import Notice, Ping

        seconds = options["notice_timeout"]
        always = options["notice_when"] == "always"
        if ping:
            yield "ping", Ping(checked_url(ping, "ping_url (HASTEWARD_PING_URL)"), seconds)
        if notice:
            url = checked_url(notice, "notice_url (HASTEWARD_NOTICE_URL)")
            yield "notice", Notice(url, commands, always, seconds)
    if options.get("notify"):
        yield "notify", _message_observer(options)


def send_due(inputs: Inputs, standing: Collection[str], parts: Sequence[RunPart] = ()) -> None:
    """Send the changes in `parts`, the weekly reminder, and messages that were not delivered before.

    `standing` names the jobs whose earlier alarms still count. A failure to send is only a warning.
    """
    run = inputs.execution
    options = {value.setting.name: value.value for value in inputs.settings.all()}
    try:
        messages = _message_observer(options)
        if "run" in messages.verbs:
            messages.tell(parts, standing, run.clock.now())
    except HastewardError as error:
        run.warn("observer.failed", f"notify: {error.message}")


def _message_observer(options: Mapping[str, Any]) -> Messages:
    """Return the observer that sends messages to the `notify` URLs.

    Raises InvalidInput if none of them is a URL, or if every plugin that could send is switched off.
    """
    from hasteward_monitoring.notifications import checked_urls, require_sender
    from hasteward_notices.messages import Messages

    urls = checked_urls(options["notify"], "notify (HASTEWARD_NOTIFY)")
    plugins = installed().plugins()
    always = options["notify_when"] == "always"
    require_sender(plugins, "notify (HASTEWARD_NOTIFY)")
    return Messages(
        urls, _validated_commands(options["hook_verbs"]), always, options["notice_timeout"], plugins
    )


def _validated_commands(names: Iterable[str]) -> list[str]:
    """Validate the command names of `hook_verbs`, and return them in lower case.

    A misspelt name raises InvalidInput, because its hooks would silently never run.
    """
    plugins = installed().plugins()
    # the default names commands that may be switched off
    known = [spec.name for spec in (*plugins.commands, *plugins.dormant().commands) if spec.observed]
    # the commands of a broken plugin are unknown, and their names must not stop a backup or a restore
    for name in names:
        if name.lower() not in known and not plugins.broken:
            raise InvalidInput(
                f"hook_verbs (HASTEWARD_HOOK_VERBS): {name!r} is not one of {', '.join(known)}",
                code="setting.invalid",
            )
    return [name.lower() for name in names]
