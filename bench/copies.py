"""`hasteward copy` against `restic copy`, in one run on one machine: `make bench`.

Each copies the same backup into a fresh repository of its own, in turn, and first one way then the other.
What counts is the ratio of the medians, because the absolute times are those of this machine.

usage: copies.py [--megabytes N] [--rounds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from datetime import UTC, datetime

from measure import RATIO, hasteward, machine, page_of, pipe, run

#: what a backup of ours is called; base64 compresses to three quarters
TAGS = "--tag engine=bench --tag namespace=db --tag cluster=pg --tag type=backup --tag job=1 --tag run=1"
FILL = (
    "head -c {size} /dev/urandom | base64 | restic backup -q --stdin --stdin-filename db/pg/dump.sql " + TAGS
)


def measured(megabytes: int, rounds: int) -> Iterator[str]:
    """The lines of its part of the page."""
    with tempfile.TemporaryDirectory(prefix="hasteward-bench-") as scratch:
        source = f"{scratch}/source"
        environment = {
            "RESTIC_PASSWORD": "correct horse",
            "XDG_STATE_HOME": scratch,
            "RESTIC_CACHE_DIR": f"{scratch}/cache",
        }
        run(["restic", "init", "-q"], RESTIC_REPOSITORY=source, **environment)
        pipe(FILL.format(size=megabytes * 740_000), RESTIC_REPOSITORY=source, **environment)
        raw, ours = [], []
        both = {"RESTIC_FROM_REPOSITORY": source, "RESTIC_FROM_PASSWORD": "correct horse"}
        for turn in range(rounds):
            targets = [f"{scratch}/target-{turn}-{way}" for way in ("raw", "ours")]
            for target in targets:
                init = ["restic", "init", "-q", "--copy-chunker-params"]
                run(init, RESTIC_REPOSITORY=target, **both, **environment)
            for target in targets if turn % 2 else reversed(targets):
                run(["sync"])
                if target.endswith("raw"):
                    raw.append(run(["restic", "copy", "-q"], RESTIC_REPOSITORY=target, **both, **environment))
                else:
                    done = hasteward("copy", "--backups-path", source, "--to", target, **environment)
                    assert len(done.data["targets"][0]["copied"]) == 1
                    ours.append(done.wall)
            run(["rm", "-rf", *targets])
        slow, quick = statistics.median(ours), statistics.median(raw)
        version = subprocess.run(["restic", "version"], capture_output=True, text=True, check=True).stdout
        yield f"Measured {datetime.now(UTC).date()} on {machine()}; restic {version.split()[1]}."
        yield f"{rounds} copies of a backup of {megabytes} MB, from directory to directory."
        yield ""
        for line in (
            f"|  | raw | hasteward | {RATIO} |",
            "| --- | --- | --- | --- |",
            f"| copy, raw: restic copy | {quick:.2f} s | {slow:.2f} s | {quick / slow:.2f} |",
        ):
            print(line, flush=True)
            yield line


if __name__ == "__main__":
    page_of("hasteward copy against restic copy", __file__, measured, megabytes=2500, rounds=5)
