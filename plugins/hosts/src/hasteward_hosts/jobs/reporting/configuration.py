"""Report a configuration file from which a scheduler can start no jobs: once, and again when it is fixed."""

from __future__ import annotations

import os
from dataclasses import replace

from hasteward.app.observing.assignment import Assignment
from hasteward.app.output.results import Envelope
from hasteward.cli.inputs import Inputs
from hasteward.domain.run import RunPart
from hasteward.domain.suggestion import Suggestion
from hasteward_hosts.jobs.state.watch_state import watch_key
from hasteward_monitoring.scheduling.evidence import Evidence, Obstacle

_TOPIC = "configuration"


def blame_configuration(inputs: Inputs) -> None:
    """Let this run's failure be reported as that of its configuration file, so that `fixed_part` ends it.

    The failure of an ordinary run ends only with the next run, which may be a month away.
    """
    run = inputs.execution
    describe = run.describe
    key = _alarm_key(os.path.realpath(str(inputs.settings.file.path)))

    def describe_with_key(work: Assignment, answer: Envelope) -> Assignment:
        return replace(describe(work, answer), key=key)

    run.describe = describe_with_key


def fixed_part(file: str) -> RunPart:
    """Return the part that says that the `file` is usable. It is sent only after a failure was."""
    return RunPart(_alarm_key(file), _TOPIC, scope=watch_key(file))


def reload_evidence(error: str) -> Evidence:
    """Return the evidence that ``serve --local`` runs the jobs of an earlier version of its file."""
    summary = "changes of the file are not applied"
    return Evidence("", (Obstacle(_TOPIC, "config.broken", summary, error, Suggestion("run", dry_run=True)),))


def _alarm_key(file: str) -> str:
    return f"{_TOPIC} {file}"
