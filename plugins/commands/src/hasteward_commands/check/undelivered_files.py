"""Files that a backend lists and does not deliver, while it answers everything else.

Restic repeats such a request for a quarter of an hour, so most checks are ended before it gives up.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from hasteward.domain.errors import HastewardError
from hasteward_restic.process import Launcher

#: a request that is retried, or has finally succeeded; restic prints ten characters of the file's id
_TRIED = re.compile(
    r"^Load\(<(data|index)/([0-9a-f]{10})>.*?(?: returned error, retrying after [^:]*: (.*)| operation succ)"
)


def undelivered(launcher: Launcher, stderr: str, error: HastewardError) -> dict[str, str]:
    """Return the files (``data/3f…``) that the backend lists but does not deliver, with their last errors.

    This tells damaged files from an outage. `stderr` and `error` are from a check that did not finish. If no
    such file explains that, `error` is raised again.
    """
    retrying = _unfinished_retries(stderr)
    answers: dict[str, str] = {}
    for kind in {kind for kind, _ in retrying}:
        listed = {"data": "packs", "index": "index"}[kind]
        try:
            ids = launcher.run(["list", listed, "--no-lock"], doing=f"listing the files in {kind}")
        except HastewardError:
            # the whole backend fails, not just one file
            raise error from None
        for file_id in ids.decode().split():
            if answer := retrying.get((kind, file_id[:10])):
                answers[f"{kind}/{file_id}"] = answer
    if not answers:
        raise error
    return answers


def _unfinished_retries(stderr: str) -> dict[tuple[str, str], str]:
    """Return the last error of each file that restic was still retrying, by kind and shortened id."""
    retrying: dict[tuple[str, str], str] = {}
    for text in messages(stderr):
        if match := _TRIED.match(text):
            kind, short_id, answer = match.groups()
            retrying.pop((kind, short_id), None)
            # a line without an error says that the retry has succeeded
            if answer:
                retrying[kind, short_id] = answer
    return retrying


def messages(stderr: str) -> Iterator[str]:
    """Yield the message in each line of restic's stderr. Before 0.18 the lines are plain text, not JSON."""
    for line in stderr.splitlines():
        yield str(json.loads(line).get("message", "")) if line.startswith("{") else line
