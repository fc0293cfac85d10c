"""A new child of a shell that traps TERM loses that signal until it has reset its traps. No script hangs."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from hasteward_sql.postgresql.dump import dump_program
from hasteward_standalone.mongo.collect import lock

SHELLS = [shell for shell in ("dash", "bash") if shutil.which(shell)]
#: Each new process starts late, as on a busy machine.
SLOW_FORK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>

pid_t fork(void) {
    pid_t (*real_fork)(void) = dlsym(RTLD_NEXT, "fork");
    pid_t child = real_fork();
    if (child == 0) usleep(100000);
    return child;
}
"""


def exit_status(argv: list[str], **variables: str) -> int:
    """Run a script without input, and kill all of its processes if it hangs."""
    environment = os.environ | variables
    with subprocess.Popen(argv, env=environment, stdin=subprocess.DEVNULL, start_new_session=True) as script:
        try:
            return script.wait()
        finally:
            if script.poll() is None:
                os.killpg(script.pid, signal.SIGKILL)


@pytest.mark.parametrize("shell", SHELLS)
def test_a_dump_ends_if_the_shell_that_waits_for_the_snapshot_misses_the_signal(shell: str) -> None:
    psql = "sh -c 'kill -TERM $PPID $$'"

    assert exit_status([shell, "-c", dump_program._IN_SNAPSHOT, "sh", psql, "", "true"]) == 1


@pytest.mark.skipif(not shutil.which("cc"), reason="needs a C compiler")
@pytest.mark.parametrize("shell", SHELLS)
def test_a_mongodb_lock_is_released_before_its_heartbeat_has_started(shell: str, tmp_path: Path) -> None:
    library = tmp_path / "slow_fork.so"
    subprocess.run(
        ["cc", "-shared", "-fPIC", "-xc", "-o", library, "-"], input=SLOW_FORK, text=True, check=True
    )
    mongorestore = tmp_path / "mongorestore"
    mongorestore.write_text('#!/bin/sh\nexec cat >"$0.last"\n', encoding="ascii")
    mongorestore.chmod(0o755)
    arguments = ["claim", "tick", "tock", "release", "mongorestore", "mongorestore"]
    argv = [shell, "-c", f"exec 7</dev/null\n{lock._HOLD}", "sh", *arguments]

    assert exit_status(argv, PATH=f"{tmp_path}:{os.environ['PATH']}", LD_PRELOAD=str(library)) == 0
    assert (tmp_path / "mongorestore.last").read_text(encoding="ascii") == "release"
