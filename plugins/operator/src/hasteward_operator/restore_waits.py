"""Show in the status of a DatabaseRestore what its run is waiting for."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Event, PhaseStarted, StepDone, Warned
from hasteward.ports.kubernetes import Kubernetes
from hasteward_operator.policies.kinds import RESTORES, status_of


def running_message(kind: str, job: str, wait: str) -> str:
    """Return the message of an object whose run has started. `wait` is "" unless that run is waiting."""
    message = f"the {kind} runs as {job}"
    return f"{message}; it is {wait}" if wait else message


class WaitReporter:
    """Writes the run's current wait into the status of the DatabaseRestore `owner` (``NAME/UID``).

    `clean` removes secrets from a text.
    """

    def __init__(self, api: Kubernetes, namespace: str, owner: str, clean: Callable[[str], str]) -> None:
        self._api = api
        self._namespace = namespace
        self._name, self._uid = owner.split("/")
        self._clean = clean
        self._is_waiting = False
        #: the current wait's call for help, which says more than its later reports
        self._call_for_help = ""

    def emit(self, event: Event) -> None:
        """Write a wait to the status, or remove it at the next step."""
        if isinstance(event, Warned) and event.code == "wait.needs_help":
            self._call_for_help = event.text
            self._write(event.text)
        elif isinstance(event, StepDone) and event.waiting:
            self._write(self._call_for_help or event.text)
        elif isinstance(event, PhaseStarted | StepDone) and self._is_waiting:
            self._call_for_help = ""
            self._write("")

    def _write(self, wait: str) -> None:
        """Write `wait`, and the message that names it. A failure must not stop the restore."""
        self._is_waiting = bool(wait)
        with contextlib.suppress(HastewardError):
            body = self._api.get(RESTORES, self._namespace, self._name)
            status = body.get("status") or {}
            if body["metadata"]["uid"] != self._uid or status.get("phase") != "Running":
                return
            wait = self._clean(wait)
            if wait != status.get("wait", ""):
                fields = {
                    "wait": wait or None,
                    "message": running_message("restore", status.get("job", ""), wait),
                }
                version = body["metadata"]["resourceVersion"]
                change = {"metadata": {"resourceVersion": version}, "status": fields}
                self._api.patch(status_of(RESTORES), self._namespace, self._name, change)
