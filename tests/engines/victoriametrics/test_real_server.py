"""Backups and restores of a real VictoriaMetrics on loopback, by the command line.

Only ``fs://`` is used: for a bucket without credentials, vmbackup would ask a cloud's metadata service.
"""

from __future__ import annotations

import contextlib
import json
import shutil
import signal
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from local_servers import free_port

from hasteward_lab.conformance.commandline import Hasteward

pytestmark = [
    pytest.mark.servers,
    pytest.mark.skipif(
        not shutil.which("vmbackup"), reason="needs VictoriaMetrics, which tools/setup fetches"
    ),
]
BACKUP = ("backup", "-c", "metrics", "--method", "native")
RESTORE = ("vmrestore", "-c", "metrics")
JOB = ("[jobs.backup]", 'method = "native"')
#: so slow that a test can interrupt it
SLOWLY = "--vm-flag=-maxBytesPerSecond=20"


@dataclass(frozen=True)
class Server:
    data: Path
    url: str

    def ask(self, path: str, body: str | None = None) -> str:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(self.url + path, body.encode() if body else None, timeout=30) as answer:
            return str(answer.read().decode())

    def write(self, value: int) -> None:
        self.ask("/api/v1/import/prometheus", f'birds{{n="{value}"}} {value}\n')
        until(lambda: bool(self.ask("/internal/force_flush") or value in self.values()))

    def values(self) -> list[int]:
        rows = self.ask("/api/v1/export?match[]=birds").splitlines()
        return sorted(value for row in rows for value in json.loads(row)["values"])

    def snapshots(self) -> list[Path]:
        return list(self.data.glob("snapshots/*"))


def until(holds: Callable[[], bool]) -> None:
    end = time.monotonic() + 60
    while True:
        with contextlib.suppress(OSError):
            if holds():
                return
        assert time.monotonic() < end
        time.sleep(0.05)


def command(data: Path, port: int) -> list[str]:
    return ["victoria-metrics", f"-storageDataPath={data}", f"-httpListenAddr=127.0.0.1:{port}"]


@contextlib.contextmanager
def serving(data: Path, *flags: str) -> Iterator[Server]:
    port = free_port()
    with subprocess.Popen([*command(data, port), *flags], stderr=subprocess.DEVNULL) as process:
        try:
            server = Server(data, f"http://127.0.0.1:{port}")
            until(lambda: server.ask("/health") == "OK")
            yield server
        finally:
            process.kill()


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    with serving(tmp_path / "live $data") as server:
        server.write(1)
        yield server


@pytest.fixture
def tool(server: Server, tmp_path: Path) -> Iterator[Hasteward]:
    (tmp_path / "back $ups").mkdir()
    settings = {
        "engine": "victoriametrics",
        "namespace": "here",
        "via": "",
        "vm_url": server.url,
        "vm_data_path": str(server.data),
        "vm_destination": f"fs://{tmp_path}/back $ups",
    }
    lines = [f"{name} = {json.dumps(value)}" for name, value in settings.items()]
    (tmp_path / "config.toml").write_text("\n".join(["[clusters.metrics]", *lines, *JOB]))
    with Hasteward.at(tmp_path, HASTEWARD_CONFIG=str(tmp_path / "config.toml")) as made:
        del made.environment["HASTEWARD_BACKUPS_PATH"], made.environment["RESTIC_PASSWORD_FILE"]
        yield made


def backups(tool: Hasteward) -> Path:
    return tool.folder / "back $ups/here/metrics"


def content(folder: Path) -> dict[Path, bytes]:
    return {one: one.read_bytes() for one in folder.rglob("*") if one.is_file()}


@pytest.mark.smoke
def test_every_run_has_a_new_destination_and_each_can_be_restored(server: Server, tool: Hasteward) -> None:
    first = tool.json(*BACKUP)["native"]["name"]
    before = content(backups(tool) / first)
    server.write(2)
    until(lambda: time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()) > first)

    tool.said("run")

    assert content(backups(tool) / first) == before
    assert any(one.stat().st_nlink > 1 for one in before), "the second shares what has not changed"
    assert server.snapshots() == []
    shutil.copytree(backups(tool) / first, backups(tool) / f"2999{first[4:]}")  # by a wrong clock
    for chosen, expected in ((("--vm-backup", first), [1]), ((), [1, 2])):
        into = tool.folder / f"restored {len(expected)}"
        tool.said(*RESTORE, "--vm-into", str(into), *chosen)
        with serving(into) as restored:
            assert restored.values() == expected


def test_a_dry_run_and_what_is_refused_change_nothing(server: Server, tool: Hasteward) -> None:
    def said(status: int, *argv: str) -> str:
        return tool.said(*argv, status=status)

    new, other = tool.folder / "new", tool.folder / "other"
    assert "with vmbackup on" in said(0, *BACKUP, "--dry-run")
    assert "is not a directory" in said(3, *BACKUP, "--vm-destination", f"fs://{new}")
    assert "-NAME=VALUE" in said(3, *BACKUP, "--vm-flag=-concurrency")
    assert "--method native" in said(3, "backup", "-c", "metrics")
    assert "has no complete backup" in said(3, *RESTORE, "--vm-into", str(new))
    assert not backups(tool).exists()

    name = tool.json(*BACKUP)["native"]["name"]
    assert name in said(0, *RESTORE, "--vm-into", str(new), "--dry-run")
    assert "is not an empty directory" in said(21, *RESTORE, "--force", "--yes")
    # what a failed vmrestore by hand leaves beside the data
    other.mkdir()
    for file in ("restore-in-progress", "precious"):
        (other / file).touch()
    assert "precious" in said(21, *RESTORE, "--vm-into", str(other))
    assert (new.exists(), (other / "precious").exists(), server.values()) == (False, True, [1])


def test_a_backup_that_fails_or_is_killed_leaves_no_snapshot_and_does_not_count(
    server: Server, tool: Hasteward
) -> None:
    wrong = tool.said(*BACKUP, "--vm-data-path", str(tool.folder), status=1)
    assert "cannot open snapshot" in wrong
    assert server.snapshots() == []
    away = tool.said(*BACKUP, "--vm-url", f"{server.url}/elsewhere", status=1)
    assert "has made no snapshot" in away

    for number, ending in enumerate((signal.SIGTERM, signal.SIGKILL)):
        process = tool.start(*BACKUP, SLOWLY)
        until(lambda number=number: len(list(backups(tool).iterdir())) > number)
        assert server.snapshots()
        process.send_signal(ending)
        until(lambda: not server.snapshots())
        process.wait()

    said = tool.said(*RESTORE, "--vm-into", str(tool.folder / "new"), status=3)
    assert "has no complete backup" in said


def test_no_server_starts_on_a_killed_restore_and_the_same_command_finishes_it(tool: Hasteward) -> None:
    tool.said(*BACKUP)
    into = tool.folder / "new"
    (into / "lost+found").mkdir(parents=True)
    restore = (*RESTORE, "--vm-into", str(into))
    process = tool.start(*restore, SLOWLY)
    until(lambda: any(one.is_file() for one in into.glob(".hasteward-restore/data/*/**/*")))
    process.kill()
    process.wait()

    def refuses() -> bool:
        done = subprocess.run(command(into, 0), capture_output=True, text=True, timeout=30, check=False)
        return "incomplete vmrestore run" in done.stderr

    until(refuses)
    until(lambda: tool(*restore).returncode == 0)  # the old vmrestore may hold its lock for a moment
    # killed while the files were moved up
    (into / ".hasteward-restore/data").mkdir(parents=True)
    (into / "indexdb").rename(into / ".hasteward-restore/data/indexdb")
    (into / "restore-in-progress").touch()
    (into / "data/by-hand").write_text("copied here after the kill")
    assert "is not an empty directory (data)" in tool.said(*restore, status=21)
    (into / "data/by-hand").unlink()
    tool.said(*restore)

    assert not (into / ".hasteward-restore").exists()
    with serving(into) as restored:
        assert restored.values() == [1]


def test_the_key_for_snapshots_comes_from_the_file_of_curl(tool: Hasteward) -> None:
    with serving(tool.folder / "guarded", "-snapshotAuthKey=canary") as server:
        where = (*BACKUP, "--vm-url", server.url, "--vm-data-path", str(server.data))
        assert "has made no snapshot" in tool.said(*where, status=1)
        (tool.folder / "home/.curlrc").write_text('data = "authKey=canary"\n')

        said = tool.said(*where)

        assert ("reported by vmbackup" in said, "canary" in said, server.snapshots()) == (True, False, [])


def test_the_wget_of_busybox_is_enough_as_in_the_official_image(server: Server, tool: Hasteward) -> None:
    programs = tool.folder / "bin"
    programs.mkdir()
    subprocess.run(["busybox", "--install", "-s", programs], check=True)
    (programs / "vmbackup").symlink_to(str(shutil.which("vmbackup")))

    tool.told(*BACKUP, PATH=str(programs))

    assert (len(list(backups(tool).glob("*/backup_complete.ignore"))), server.snapshots()) == (1, [])
