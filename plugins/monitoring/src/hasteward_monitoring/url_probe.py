"""Find out before the first failure whether its message could be delivered."""

from __future__ import annotations

import os
from collections.abc import Sequence

from hasteward.cli.catalog import plugin_settings
from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import resolve_job
from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_monitoring.notifications import checked_urls

REMEDY = Hint("start the server or correct `notify`, then: ", Suggestion("notify test"))


def notify_problems(inputs: Inputs, urls: Sequence[str] | None = None) -> list[str]:
    """Probe the notification servers without sending a message, and return a sentence for each problem.

    `urls` defaults to the setting `notify`. Without the plugin that sends notifications, nothing is probed.
    """
    plugins = inputs.execution.plugins
    if plugins.is_missing("notices"):
        return []
    try:
        settings = resolve_job(plugin_settings(plugins), {}, os.environ, inputs.settings.file)
        if urls is None:
            urls = checked_urls(settings.items("notify"), "notify")
    except InvalidInput as error:
        return [error.message]
    problems = []
    for url in urls:
        answers = plugins.collect("probe", url=url, seconds=settings.seconds("notice_timeout"))
        # The last answer counts, because its plugin would send the message. "" means no problem.
        if answers and answers[-1]:
            problems.append(f"failures would not be reported, because {answers[-1]}")
    return problems


def warn_of_notify_problems(inputs: Inputs, urls: Sequence[str] | None = None) -> None:
    """Warn of each notification server that does not answer. `urls` defaults to the setting `notify`."""
    for problem in notify_problems(inputs, urls):
        inputs.execution.warn("notify.unreachable", Hint(f"{problem}; ", REMEDY))
