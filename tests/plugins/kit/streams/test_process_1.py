"""An interrupted stream leaves process 1 no child whose status PostgreSQL would take for a crash."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

SHELLS = [shell for shell in ("dash", "bash", "busybox") if shutil.which(shell)]
#: Ends last, so that the shells have to report the deaths of its neighbours while it still runs.
COMMAND = 'trap "sleep .3; exit 3" TERM; echo >"$0"; while :; do sleep .1; done 2>/dev/null'
#: Stands in for process 1. It starts a stream behind a prefix that does not `exec`, interrupts it once the
#: command runs, and prints how the orphans that it has adopted have ended.
ADOPT = r"""
import ctypes, json, os, subprocess, sys
from hasteward_via.stream import ProcessStream
from hasteward_kit.streams import resident
from hasteward_kit.streams import wrapper
ctypes.CDLL(None).prctl(36, 1)
shell, kind, how, script, started = sys.argv[1:]
command, names = ["sh", "-c", script, started], {"run": "r", "nonce": "0" * 32, "fed": True}
data = b"secret\n.\n"
if kind == "download":
    argv = wrapper.download_argv(command, **names, mark="m", held=True)
elif kind == "upload":
    argv = wrapper.upload_argv(command, **names, mark="m")
elif kind == "local":
    argv = wrapper.local_argv(command, "download", **names, short=True)
elif kind == "coprocess":
    argv = wrapper.coprocess_argv(command, run="r", fed=True)
else:
    argv = resident.resident_argv(mark="m", run="r", name="n", is_local=False)
    data = resident.PING + resident.encode_request(resident.ShortCommand(command), "0" * 32, is_local=False)
os.mkfifo(started)
argv = ["sh", "-c", '"$@"; exit', "sh", shell, *argv[1:]]
child = subprocess.Popen(argv, stdin=-1, stdout=-1, stderr=-1, bufsize=0, start_new_session=True)
child.stdin.write(data)
open(started).read()
if how == "closed":
    ProcessStream(child, child.stdin.fileno(), child.stdout.fileno(), stall_seconds=60).close()
else:
    for pipe in (child.stderr, child.stdout, child.stdin):
        pipe.close()
child.wait()
ends = []
try:
    while True:
        ends.append(os.waitstatus_to_exitcode(os.wait()[1]))
except ChildProcessError:
    print(json.dumps(ends), flush=True)
    os._exit(0)
"""


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    ("kind", "how"),
    [
        ("download", "disconnected"),
        ("local", "disconnected"),
        ("resident", "disconnected"),
        ("download", "closed"),
        ("upload", "closed"),
        ("coprocess", "closed"),
        ("resident", "closed"),
    ],
)
def test_every_orphan_ends_with_status_0_or_1(shell: str, kind: str, how: str, tmp_path: Path) -> None:
    """A connection that ends breaks all three pipes. Without a connection, we signal the processes."""
    (tmp_path / "sh").symlink_to(str(shutil.which(shell)))
    argv = [sys.executable, "-c", ADOPT, str(tmp_path / "sh"), kind, how, COMMAND, str(tmp_path / "started")]

    done = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=120)

    ends = set(json.loads(done.stdout))
    assert ends, "the wrapper itself is an orphan, because its parent has died of the TERM"
    assert ends <= {0, 1}
