"""What a lock says about the run that holds it, so that a refusal can name that run."""

from __future__ import annotations

from datetime import UTC, datetime


def holder_facts(holder: str) -> dict[str, str]:
    """Parse the ``name=value`` words that a run has written into a lock."""
    return dict(word.split("=", 1) for word in holder.split() if "=" in word)


def work_words(command: str, started: datetime) -> str:
    """Return the words with which a run records in a lock what it does, and since when."""
    return f"command={command.replace(' ', '+')} since={started.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"


def describe_holder(holder: str) -> str:
    """Describe a lock's holder: "repair (run ab12 on db1), since 2027-01-02 03:12:07 UTC".

    Runs of earlier releases have recorded no command and no start. Text that names no run is returned as it
    is, because somebody else has written it.
    """
    facts = holder_facts(holder)
    if "run" not in facts:
        return holder
    text = f"run {facts['run']}"
    if host := facts.get("host"):
        text += f" on {host}"
    if command := facts.get("command"):
        text = f"{command.replace('+', ' ')} ({text})"
    if since := facts.get("since"):
        text += f", since {since.replace('T', ' ').removesuffix('Z')} UTC"
    return text
