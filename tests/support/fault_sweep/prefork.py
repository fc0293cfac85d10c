"""Runs the command line in forks of one preloaded process, to pay for the imports only once.

Reads one JSON document per line. `argv`, `environment`, `folder`, `out`, `err` and optionally `clock` start a
run and are answered with its PID; `wait` is answered with the exit status (negative for a signal). Every run
is its own process and calls the real `main`.
"""

from __future__ import annotations

import json
import os
import sys
from typing import Any


def preload() -> None:
    import kubernetes.client
    import kubernetes.config

    import hasteward.cli.main
    from hasteward.plugins import installed_entry_points, load

    assert load(installed_entry_points()).engines
    assert kubernetes.client
    hasteward.cli.main.main(["version"])


def jump(clock: dict[str, Any]) -> None:
    """Make this process's clocks jump when it starts an exec that contains `match`."""
    from datetime import timedelta

    from hasteward.adapters.system import SystemClock
    from hasteward_kubernetes.api.rest import KubernetesApi

    real_now = SystemClock.now
    real_monotonic = SystemClock.monotonic
    real_exec = KubernetesApi.exec
    jumped = {"wall": timedelta(), "asleep": 0.0}

    def exec_(self: Any, pod: Any, argv: Any, **options: Any) -> Any:
        if clock["match"] in " ".join(argv):
            jumped["wall"] = timedelta(seconds=clock["seconds"])
            jumped["asleep"] = float(clock["seconds"]) if clock["asleep"] else 0.0
        return real_exec(self, pod, argv, **options)

    KubernetesApi.exec = exec_  # type: ignore[method-assign]
    SystemClock.now = lambda self: real_now(self) + jumped["wall"]  # type: ignore[method-assign]
    SystemClock.monotonic = lambda self: real_monotonic(self) + jumped["asleep"]  # type: ignore[method-assign]


def keep_apart(texts: list[str]) -> None:
    """Give short commands with one of `texts` their own exec, which the lab finds by its command line."""
    from contextlib import nullcontext

    from hasteward_kit.processes.shells import ResidentShells

    real_start = ResidentShells.start

    def start(self: Any, context: Any, place: Any, command: Any, **options: Any) -> Any:
        line = " ".join(command.argv)
        if any(text in line for text in texts):
            return nullcontext()
        return real_start(self, context, place, command, **options)

    ResidentShells.start = start  # type: ignore[method-assign]


def child(request: dict[str, Any]) -> int:
    """Run the requested command in this forked process, and return its exit status."""
    from hasteward.cli.main import main

    os.chdir(request["folder"])
    for name, number in (("out", 1), ("err", 2)):
        descriptor = os.open(request[name], os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.dup2(descriptor, number)
        os.close(descriptor)
    devnull = os.open(os.devnull, os.O_RDONLY)
    os.dup2(devnull, 0)
    os.close(devnull)
    os.environ.clear()
    os.environ.update(request["environment"])
    keep_apart(request.get("apart", []))
    if request.get("clock"):
        jump(request["clock"])
    try:
        return main(request["argv"])
    finally:
        sys.stdout.flush()
        sys.stderr.flush()


def serve() -> None:
    requests = os.fdopen(os.dup(0), "r")
    answers = os.fdopen(os.dup(1), "w")
    for line in requests:
        request = json.loads(line)
        if "wait" in request:
            _, status = os.waitpid(request["wait"], 0)
            answer: dict[str, int] = {"status": os.waitstatus_to_exitcode(status)}
        else:
            pid = os.fork()
            if pid == 0:
                code = 70
                try:
                    requests.close()
                    answers.close()
                    code = child(request)
                finally:
                    os._exit(code)
            answer = {"pid": pid}
        answers.write(json.dumps(answer) + "\n")
        answers.flush()


if __name__ == "__main__":
    # Standard output carries the answers, so what `preload` prints goes to standard error.
    original_stdout = os.dup(1)
    os.dup2(2, 1)
    preload()
    sys.stdout.flush()
    os.dup2(original_stdout, 1)
    os.close(original_stdout)
    serve()
