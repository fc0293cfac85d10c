"""A failure of MongoDB's tools is shortened to its cause, and gets a remedy."""

from __future__ import annotations

import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward import Algorithm, Check, CheckStatus, DependencyError, HostRef, ProgramMissing, RunFailed
from hasteward.testing import ToyWorld
from hasteward_sql.address import Address
from hasteward_standalone.mongo.collect.archive import Prelude
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.lock import _HOLD
from hasteward_standalone.mongo.collect.privileges import MongoPrivileges, check_restore
from hasteward_via.processes import HostProcesses

LOG = "10:00\tpreparing\n10:01\tFailed: not authorized on shop\n10:01\t0 documents restored"


def explained(status: int, stderr: str) -> RunFailed:
    failure = RunFailed(f"the load in a exited with {status}: {stderr}").of_program(
        "the load", status, stderr
    )
    with (
        pytest.raises(RunFailed) as caught,
        Client(HostRef(), Algorithm.SHA256, Address()).explaining_errors(),
    ):
        raise failure
    return caught.value


def test_the_log_of_a_tool_is_shortened_to_its_cause() -> None:
    error = explained(1, LOG)

    assert error.message == "the load in a exited with 1: not authorized on shop"
    assert error.hint == "a backup needs the role backup; a restore needs the role restore too"


def test_a_killed_tool_keeps_its_log_and_points_to_memory() -> None:
    error = explained(137, LOG)

    assert error.message.endswith(LOG)
    assert "lack of memory" in error.hint


def test_a_tool_is_missing_only_if_the_shell_does_not_find_it(tmp_path: Path) -> None:
    context = replace(ToyWorld().context(), host=HostProcesses(os.environ, tmp_path / "locks"), shells=None)
    client = Client(HostRef(), Algorithm.SHA256, Address())

    client.raise_unless_started(context, "mongonone", explained(1, LOG))
    with pytest.raises(DependencyError, match="sh on this host cannot start: error while loading shared"):
        client.raise_unless_started(context, "sh", explained(127, "error while loading shared libraries"))
    with pytest.raises(ProgramMissing, match="there is no mongonone on this host"):
        client.raise_unless_started(context, "mongonone", explained(127, ""))


def test_a_probe_of_privileges_names_the_tool_that_is_missing(tmp_path: Path) -> None:
    context = replace(ToyWorld().context(), host=HostProcesses(os.environ, tmp_path / "locks"), shells=None)
    without_tools = HostRef(("env", "PATH=/usr/bin:/bin"))
    client = Client(without_tools, Algorithm.SHA256, Address())
    privileges = MongoPrivileges(context, client, Prelude({"server_version": "8.0.0"}, ()))

    with pytest.raises(ProgramMissing, match="there is no mongorestore in "):
        _ = privileges.sharded
    with pytest.raises(ProgramMissing, match="there is no mongoimport in "):
        privileges._may_insert("shop")


def test_a_mongorestore_that_cannot_start_is_a_warning_and_an_absent_one_is_not(tmp_path: Path) -> None:
    context = replace(ToyWorld().context(), host=HostProcesses(os.environ, tmp_path / "locks"), shells=None)
    client = Client(HostRef(("env", f"PATH={tmp_path}:/usr/bin:/bin")), Algorithm.SHA256, Address())
    listing = Prelude({"server_version": "8.0.0"}, ())
    assert check_restore(context, client, listing) is None

    tool = tmp_path / "mongorestore"
    tool.write_text("#!/bin/sh\necho 'libssl.so.1.1: cannot open shared object file' >&2; exit 127\n")
    tool.chmod(0o755)

    assert check_restore(context, client, listing) == Check(
        "restore",
        f"a restore may not be possible: mongorestore in {client.place} cannot start:"
        " libssl.so.1.1: cannot open shared object file",
        CheckStatus.WARNING,
        "install the MongoDB Database Tools there again",
    )


@pytest.mark.parametrize("shell", [("dash",), ("bash",), ("busybox", "sh")], ids=" ".join)
@pytest.mark.parametrize(("log", "cause"), [(LOG, "not authorized on shop"), ("no\ncause", "no\ncause")])
def test_a_failed_claim_of_the_lock_reports_only_its_cause(
    shell: tuple[str, ...], log: str, cause: str, tmp_path: Path
) -> None:
    tool = tmp_path / "mongorestore"
    tool.write_text(f"#!/bin/sh\necho '{log}' >&2; exit 1\n")
    tool.chmod(0o755)
    # more than a pipe holds, so the tool is certain to end before its input is written
    unread = "x" * 100_000
    (tmp_path / "config").write_text(unread)
    script = f"PATH={tmp_path}:$PATH; exec 7<{tmp_path}/config\n{_HOLD}"
    argv = [*shell, "-c", script, "sh", unread, "tick", "tock", "release", "mongorestore", "mongorestore"]

    ended = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    assert (ended.returncode, ended.stderr) == (1, f"mongorestore exited with 1: {cause}\n")
