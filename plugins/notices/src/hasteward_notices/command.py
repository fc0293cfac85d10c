"""``hasteward notify test``."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.cli.command import Command, Work
from hasteward.domain.errors import ExitCode, InvalidInput, RunFailed
from hasteward.domain.events import StepDone
from hasteward.domain.suggestion import Hint, Placeholder, Suggestion
from hasteward_notices import setting

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint


@dataclass(frozen=True, slots=True)
class NotifyData(Result):
    """The schemes of the URLs that have accepted the message."""

    sent: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class NotifyRequest:
    """Send a test message to each URL."""

    command: ClassVar[str] = "notify test"
    urls: Sequence[str] = field(repr=False)
    seconds: float

    def perform(self, run: Execution) -> NotifyData:
        """Send the test message to every URL. Raises RunFailed afterwards if any URL has failed."""
        from hasteward_monitoring.notifications import Message, scheme, send
        from hasteward_notices.messages import origin

        body = "You will get a notification here when a run fails, and when the problem is resolved."
        problems = []
        for number, url in enumerate(self.urls, 1):
            try:
                send(run.plugins, url, Message(f"{origin()}: test", body), self.seconds)
            except RunFailed as error:
                problems.append(f"URL {number} of notify: {error.message}")
            else:
                run.recorder.emit(
                    StepDone("notify", f"URL {number}, {scheme(url)}, has accepted the message")
                )
        if problems:
            raise RunFailed("; ".join(problems), code="notify.failed")
        return NotifyData(tuple(map(scheme, self.urls)))


def _text(data: NotifyData, paint: Paint) -> Iterable[str]:
    yield f"A test message was {paint.good('sent')} by {', '.join(data.sent)}. Check that it arrives."


def _work(inputs: Inputs) -> Work:
    from hasteward_monitoring.notifications import checked_urls

    urls = checked_urls(inputs.settings.items("notify"), "notify (HASTEWARD_NOTIFY)")
    if not urls:
        raise InvalidInput(
            "no notification URL is configured",
            hint=Hint(
                'write notify = ["..."] at the top of the configuration file, or set HASTEWARD_NOTIFY',
                "\nfor an email: ",
                Suggestion("config init", mail_to=Placeholder("ADDRESS")),
            ),
            code="setting.missing",
        )
    return Work(NotifyRequest(urls, inputs.settings.seconds("notice_timeout")), _text)


COMMAND = Command(
    _work,
    "Sends a notification to each URL in the setting `notify`, and reports any errors.",
    settings=(setting("notify"), setting("notice_timeout")),
    exit_codes={ExitCode.FAILED: "a notification was not sent", ExitCode.INVALID: "no URL is configured"},
    data=NotifyData,
    examples=("hasteward notify test", "hasteward notify test --config /etc/hasteward/config.toml"),
)
