"""One backup with concurrent writes and the canary watch running, shared by many tests."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from hasteward_lab import canaries
from hasteward_lab.conformance.commandline import PASSWORD, Hasteward
from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.conformance.site import Site

_SEARCH = 'grep -rlaF -f - "$@" 2>/dev/null || true'
#: Flags for the most verbose output, which is then searched for secrets.
WORDY = ("--verbose", "--log-format", "json")


@dataclass(frozen=True, slots=True)
class Saving:
    """A backup: its content, the command line that took it, and what was observed meanwhile."""

    hasteward: Hasteward
    content: Mapping[str, Any]
    answer: dict[str, Any]
    seconds: float
    #: all snapshots after the backup
    listed: list[dict[str, Any]]
    acknowledged: int
    lost: dict[str, list[int]]
    watch: canaries.Watch
    #: files in the pods that already contained a secret before the backup
    before: set[str]

    @classmethod
    def of(cls, site: Site, hasteward: Hasteward) -> Self:
        """Back up the site while a client writes and the canary watch runs, and record the outcome."""
        content = site.content()
        before = left_in_pods(site)
        site.lab.clear_audit()
        report = str(hasteward.folder / "report-of-the-backup")
        with watched(site) as watch, Ledger(site) as ledger:
            begun = time.monotonic()
            answer = hasteward.answer("backup", *site.where, *WORDY, "--report", report)
            seconds = time.monotonic() - begun
        return cls(
            hasteward=hasteward,
            content=content,
            answer=answer,
            seconds=seconds,
            listed=hasteward.backups(),
            acknowledged=len(ledger.acknowledged),
            lost=ledger.lost(),
            watch=watch,
            before=before,
        )

    @property
    def id(self) -> str:
        """The snapshot ID."""
        return str(self.answer["data"]["snapshot"])

    @property
    def size(self) -> int:
        """The size of the backup in bytes."""
        return int(self.answer["data"]["size"])


def secrets_of(site: Site) -> dict[str, str]:
    """Return the secrets of the database and the repository, by name."""
    return site.secrets() | {"of the repository": PASSWORD}


def watched(site: Site) -> canaries.Watch:
    """Return a canary watch for all secrets of the site."""
    return canaries.Watch(secrets_of(site), of_pods=site.in_pods())


def left_in_pods(site: Site) -> set[str]:
    """Return "POD: PATH" for each file under `site.searched` that contains a secret."""
    patterns = "".join(f"{value}\n" for value in secrets_of(site).values()).encode()
    search = ["sh", "-c", _SEARCH, "sh", *site.searched]
    files: set[str] = set()
    for pod in site.lab.pods:
        paths = site.lab.exec(pod, search, patterns).stdout.decode().split()
        files.update(f"{pod}: {path}" for path in paths)
    return files
