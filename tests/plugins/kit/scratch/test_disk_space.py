"""Work in a scratch folder or pod is stopped before its disk is full. Each test mounts a small disk."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from office import Office

from hasteward_kubernetes.helper_pods import OUT_OF_SPACE, Helper, Scratch, manifest

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root mounts")

SUPPORT = Path(__file__).parents[3] / "support"
#: Each takes nine tenths of the disk, and then waits for ever, as a server does on a full one.
FILL_BYTES = 'head -c 18M /dev/zero >"$1/rows"; sleep 1000'
FILL_INODES = 'cd "$1" && seq 9000 | xargs touch; sleep 1000'
IN_A_FOLDER = """
import os, sys
from hasteward import HostRef, Untried, capture, scratch_folder
from scratch_folders import SERVER, context, is_gone
beside = HostRef(("env",)) if sys.argv[2] == "recovery" else None
try:
    with scratch_folder(context(), "", 1, beside=beside) as location:
        script = SERVER + '; cat "$1/pid"'
        server = int(capture(context(), location.place, ["sh", "-c", script, "sh", location.folder]).stdout)
        capture(context(), location.place, ["sh", "-c", sys.argv[1], "sh", location.folder])
except Untried as error:
    print(error.message.replace(location.folder, "FOLDER"), is_gone(server), os.listdir(os.environ["TMPDIR"]))
"""


def on_a_small_disk(
    *argv: str, environment: dict[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Run a command whose TMPDIR, /mnt, has 20 MiB and 10,000 inodes. Its processes end with it."""
    mount = 'mount -t tmpfs -o size=20M,nr_inodes=10000,mode=1777 none /mnt && TMPDIR=/mnt exec "$@"'
    unshare = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
    return subprocess.run(
        [*unshare, "sh", "-c", mount, "sh", *argv],
        env=environment,
        cwd=SUPPORT,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize(("work", "purpose"), [(FILL_BYTES, "recovery"), (FILL_INODES, "test")])
def test_the_server_is_stopped_and_its_folder_removed(work: str, purpose: str) -> None:
    done = on_a_small_disk("timeout", "100", sys.executable, "-c", IN_A_FOLDER, work, purpose)

    assert done.stdout == "the work in FOLDER was stopped before it filled the disk True []\n", done.stderr


def test_a_scratch_pod_ends_itself() -> None:
    helper = Helper("drill", "image", (), scratch=(Scratch("/mnt", 1, claim=True),), idle=600)
    (container,) = manifest("drills", helper, "run")["spec"]["containers"]
    # A second process of the pod waits for the first look at the disk, after which the watch sleeps.
    has_looked = "grep -qsa '^sleep.0[.]1' /proc/[0-9]*/cmdline"
    pod = f'(until {has_looked}; do :; done; set -- /mnt; {FILL_BYTES}) & exec "$@"'

    assert on_a_small_disk("sh", "-c", pod, "sh", *container["command"]).returncode == OUT_OF_SPACE


@pytest.mark.servers
def test_files_that_need_more_than_their_size_get_no_verdict(tmp_path: Path) -> None:
    office = Office(tmp_path)
    office.configured(office.directory("site"))
    for number in range(6000):
        (tmp_path / "site" / str(number)).write_text("a whole block for each")
    office("backup", "-c", "site")

    argv = ("-m", "hasteward.cli.main", "verify", "-c", "site", "--output", "json")
    done = on_a_small_disk(sys.executable, *argv, environment=office.environment)

    assert [error["code"] for error in json.loads(done.stdout)["errors"]] == ["verify.untried"], done.stdout
    assert [backup["verdict"] for backup in office.data("get", "backups")["backups"]] == [None]
