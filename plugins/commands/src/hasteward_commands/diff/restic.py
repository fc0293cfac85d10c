"""The files in which two trees differ."""

from __future__ import annotations

import json
from collections.abc import Iterator

from hasteward_restic.process import Launcher

#: the kind of change for each "modifier" of ``restic diff``
_CHANGES = {"+": "added", "-": "removed"}


def changed_files(launcher: Launcher, older: str, newer: str) -> Iterator[tuple[str, str]]:
    """Yield each path that differs between two snapshots, with ``added``, ``removed`` or ``changed``.

    A directory ends in a slash. restic prints lines such as
    ``{"message_type":"change","path":"/srv/a.txt","modifier":"+"}``.
    """
    output = launcher.run(["diff", "--json", "--no-lock", older, newer], doing="comparing the files")
    for line in output.splitlines():
        if not line.startswith(b"{"):
            continue
        message = json.loads(line)
        if message.get("message_type") == "change":
            yield message["path"], _CHANGES.get(message["modifier"], "changed")
