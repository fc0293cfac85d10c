"""Scripts that run next to PostgreSQL leave it no child: as process 1 it takes a killed one for a crash."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from hasteward_kit.processes import orphans
from hasteward_sql import parallel
from hasteward_sql.postgresql.collect import programs
from hasteward_sql.postgresql.dump import dump_program, shared_sessions
from hasteward_sql.postgresql.restore.server import swap
from hasteward_standalone.collect.connection import credentials as servers
from hasteward_standalone.files.collect import listing, tar

SHELLS = [shell for shell in ("dash", "bash") if shutil.which(shell)]
#: Sends the signal that the wrapper would, and ends late. The swap's second psql is left out.
SLOW = """#!/bin/sh
[ "$PGAPPNAME" != ender ] || exit
exec >/dev/null
trap '' TERM
kill -TERM 0
sleep .2
: >"$0.ended"
"""
#: the input for shared sessions; without `echo`, they reach pg_dump in spite of the broken stderr
ONE_DUMP = b"echo() { :; }; dump 1 '' '' '' pg_dump"


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    ("script", "arguments", "program"),
    [
        pytest.param(programs._LIST_SCRIPT, ["", ""], "psql", id="versions"),
        pytest.param(programs._LIST_SCRIPT, ["", "host"], "readlink", id="pg_wrapper"),
        pytest.param(orphans._KILL_OTHER_STREAMS, ["no-such-mark", "run"], "grep", id="orphans"),
        pytest.param(parallel._SCRIPT, [], "nproc", id="cores"),
        pytest.param(servers._VARIABLES, ["-", "SOME"], "cat", id="variables"),
        pytest.param(dump_program._IN_SNAPSHOT, ["psql", "", "true"], "psql", id="catalog"),
        pytest.param(dump_program._IN_SNAPSHOT, ["echo snapshot >&5", "", "pg_dump"], "pg_dump", id="dump"),
        pytest.param(shared_sessions._SCRIPT, ["psql"], "psql", id="shared catalog"),
        pytest.param(shared_sessions._SCRIPT, ["echo snapshot >&5; cat"], "pg_dump", id="shared dump"),
        pytest.param(swap._SCRIPT, ["db", "sql", "ender", "-W"], "psql", id="swap"),
        pytest.param(tar.READ, ["."], "tar", id="tar"),
        pytest.param(tar._SPECIAL, ["."], "find", id="sparse files"),
        pytest.param(listing._FIND, ["."], "find", id="listing"),
    ],
)
def test_a_terminated_script_waits_for_its_children(
    shell: str, script: str, arguments: list[str], program: str, tmp_path: Path
) -> None:
    (tmp_path / program).write_text(SLOW, encoding="ascii")
    (tmp_path / program).chmod(0o755)

    # The connection has ended, so a shell that reports a child's death gets SIGPIPE.
    reader, broken = os.pipe()
    os.close(reader)

    subprocess.run(
        [shell, "-c", script, "sh", *arguments],
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}", "SOME_FILE": "file"},
        input=ONE_DUMP if script is shared_sessions._SCRIPT else b"",
        stderr=broken,
        start_new_session=True,
        check=False,
        timeout=60,
    )
    os.close(broken)

    assert (tmp_path / f"{program}.ended").exists()
