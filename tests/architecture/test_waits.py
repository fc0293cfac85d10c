"""A run sleeps only through `Wait`, which tells the user what it is waiting for."""

from __future__ import annotations

import ast

import pytest

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

Sources = list[tuple[str, str, ast.Module]]

#: the modules that sleep by themselves, each with its reason
OWN_SLEEPS = {
    "hasteward/kit/kubernetes/waiting.py": "it has `Wait`",
    "hasteward/adapters/system.py": "it has the clock",
    "hasteward/adapters/host/stream.py": "milliseconds, in which a pipe fills or empties",
    "hasteward/adapters/kubernetes/handshake.py": "a few retries of one throttled request",
    "hasteward/adapters/restic/lock_holders.py": "another process holds this file only for a moment",
    "hasteward/adapters/restic/locks.py": "an adapter has no context; it reports through `on_lock_wait`",
    "hasteward/cli/watch.py": "the interval that the user has asked for",
    "hasteward_hosts/jobs/request.py": "a fraction of a second, once",
    "hasteward_hosts/serve/local.py": "the scheduler is idle",
    "hasteward_standalone/mongo/restore/kept_use.py": "a fraction of a second, once",
}


def sleeps(tree: ast.Module) -> bool:
    """Whether a module calls `sleep` of a clock or of `time`."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith(("clock.sleep", "time.sleep")):
            return True
        if isinstance(node, ast.ImportFrom) and "sleep" in {alias.name for alias in node.names}:
            return True
    return False


def test_no_wait_is_silent(sources: Sources) -> None:
    sleeping = {
        path.partition("/src/")[2]
        for path, text, tree in sources
        if "sleep" in text and not path.startswith("tests/") and "/testing/" not in path and sleeps(tree)
    }

    assert sleeping == set(OWN_SLEEPS)
