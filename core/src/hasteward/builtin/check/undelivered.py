"""Files that a backend lists and does not deliver, while it answers everything else.

Restic repeats such a request for a quarter of an hour, so most checks are ended before it gives up.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from hasteward.adapters.restic.process import Launcher
from hasteward.domain.errors import HastewardError

#: a request that is retried, or has finally succeeded; restic prints ten characters of the file's id
_TRIED = re.compile(
    r"^Load\(<(data|index)/([0-9a-f]{10})>.*?(?: returned error, retrying after [^:]*: (.*)| operation succ)"
)


def undelivered(launcher: Launcher, words: str, error: HastewardError) -> dict[str, str]:
    """The files by kind and id, ``data/3f…``, each with the backend's last answer about it.

    `words` is the stderr of a check that did not finish. Raises `error` unless particular files caused that.
    """
    waiting: dict[tuple[str, str], str] = {}
    for text in messages(words):
        if found := _TRIED.match(text):
            waiting.pop((found[1], found[2]), None)
            if found[3]:
                waiting[found[1], found[2]] = found[3]
    names: dict[str, str] = {}
    for kind in {kind for kind, _ in waiting}:
        listed = {"data": "packs", "index": "index"}[kind]
        try:
            ids = launcher.run(["list", listed, "--no-lock"], doing=f"listing the files in {kind}")
        except HastewardError:
            # the whole backend fails, not just one file
            raise error from None
        answers = ((one, waiting.get((kind, one[:10]))) for one in ids.decode().split())
        names.update({f"{kind}/{one}": answer for one, answer in answers if answer})
    if not names:
        raise error
    return names


def messages(words: str) -> Iterator[str]:
    """Restic's messages, one for each line. Before 0.18 they are plain text, not JSON."""
    for line in words.splitlines():
        yield str(json.loads(line).get("message", "")) if line.startswith("{") else line
