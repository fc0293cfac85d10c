"""What the console takes with 1,000 clusters, and what it costs the command line to have it installed."""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from fleet import environment_in, fill
from page import Row, show, table

CLUSTERS, ROUNDS, READINGS = 1000, 30, 3
_IMPORT = """
import time, hasteward.cli.parsing.parser, hasteward.plugins
begun = time.process_time()
import hasteward_console
hasteward_console.commands()
print(time.process_time() - begun)
"""


def _rows(console: subprocess.Popen[str]) -> Iterator[Row]:
    assert console.stdout
    url, token = console.stdout.readline().strip().split("/login#")

    def get(path: str) -> tuple[float, bytes]:
        request = urllib.request.Request(url + path, headers={"Authorization": f"Bearer {token}"})  # noqa: S310  ours
        begun = time.perf_counter()
        with urllib.request.urlopen(request) as answer:  # noqa: S310  as above
            body = answer.read()
        return 1000 * (time.perf_counter() - begun), body

    # several readings, so that the memory is that of a console that replaces its figures
    seen = {None}
    while len(seen) <= READINGS:
        time.sleep(1)
        seen.add((overview := json.loads(get("/api/v1/overview")[1]))["time"])
    assert len(overview["clusters"]) == CLUSTERS
    for title, path in (("the overview, median", "/"), ("the same in the API", "/api/v1/overview")):
        yield title, f"{statistics.median(get(path)[0] for _ in range(ROUNDS)):.0f} ms"
    get("/api/v1/openapi.json")
    peak = Path(f"/proc/{console.pid}/status").read_text(encoding="utf-8").split("VmHWM:")[1].split()[0]
    yield "peak memory", f"{int(peak) * 1024 / 1e6:.0f} MB"


def rows() -> Iterator[Row]:
    with tempfile.TemporaryDirectory(prefix="hasteward-console-") as name:
        fill(Path(name), CLUSTERS)
        argv = ["hasteward", "console", "--listen=127.0.0.1:0", "--refresh=10"]
        environment = os.environ | environment_in(Path(name))
        with subprocess.Popen(argv, env=environment, stdout=subprocess.PIPE, text=True) as console:
            try:
                yield from _rows(console)
            finally:
                console.terminate()
    seconds = float(subprocess.check_output([sys.executable, "-c", _IMPORT]))
    yield "added to the start of other commands, CPU time", f"{1000 * seconds:.1f} ms"


if __name__ == "__main__":
    show(table(("", "measured"), rows()))
