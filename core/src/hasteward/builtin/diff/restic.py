"""The files in which two trees differ."""

from __future__ import annotations

import json
from collections.abc import Iterator

from hasteward.adapters.restic.process import Launcher

#: by restic's mark
_CHANGES = {"+": "added", "-": "removed"}


def changed_files(launcher: Launcher, older: str, newer: str) -> Iterator[tuple[str, str]]:
    """Each path, with ``added``, ``removed`` or ``changed``. A directory has a slash at its end."""
    answer = launcher.run(["diff", "--json", "--no-lock", older, newer], doing="comparing the files")
    for line in answer.splitlines():
        if line.startswith(b"{") and (message := json.loads(line)).get("message_type") == "change":
            yield message["path"], _CHANGES.get(message["modifier"], "changed")
