"""Runs the scripts of `facts.shell` in a member's container."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import (
    Answer,
    EngineContext,
    PodRef,
    RunFailed,
    capture,
    short,
    split_answers,
)
from hasteward_vault.collect.token import Access


def script(text: str, *arguments: str) -> list[str]:
    """Return the command line that runs a script. `LC_ALL=C` makes its output independent of the locale."""
    return ["env", "LC_ALL=C", "sh", "-c", text, "sh", *arguments]


def ask_server(
    context: EngineContext, pod: PodRef, text: str, *arguments: str, access: Access | None = None
) -> Mapping[str, Answer]:
    """Run the script `text` in the pod, and return the parts of its output by name.

    Each part begins with a line like ``@@ status 0``. `access` is for scripts that need the token. Raises
    RunFailed if the script fails.
    """
    token_arguments = access.arguments if access else ()
    answer = capture(
        short(context),
        pod,
        script(text, *token_arguments, *arguments),
        feed=access.feed if access else "",
    )
    if answer.exit_status != 0:
        message = " ".join(answer.stderr.split()) or f"exit status {answer.exit_status}"
        raise RunFailed(f"{pod.name} could not be queried: {message}", code="vault.ask")
    return split_answers(answer.stdout.decode("utf-8", "replace"))
