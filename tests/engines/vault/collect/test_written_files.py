"""Reading the files of a server that writes to them, over a connection that is slower than its writes."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from hasteward.domain.report import Authority, TriageReport
from hasteward_testing.kubernetes import Result
from hasteward_vault.collect.scripts import script
from hasteward_vault.facts.bolt import BLOCK
from hasteward_vault.facts.shell import BLOCKS, WRITTEN_MEANWHILE
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_files import BLANK, bolt
from tests.engines.vault.support.vault_kit import CLUSTER, Server, Stage, World

EMPTY_STORE: dict[bytes, dict[bytes, bytes]] = {b"config": {}, b"data": {}}
LARGE_STORE = EMPTY_STORE | {b"config": {bytes([key]): bytes(3000) for key in range(40)}}
EMPTY_LOG: dict[bytes, dict[bytes, bytes]] = {b"conf": {}, b"logs": {}}
CHANGED = "bao-1 runs, but its data could not be read (the files of bao-1: they changed while they were read)"


@dataclass
class Writing(World):
    """bao-1 writes to the file `path` between any two reads, and also during the first `spoiled` ones."""

    path: str = "vault.db"
    buckets: dict[bytes, dict[bytes, bytes]] | None = None
    spoiled: int = 0

    def _blocks(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        if server.name == "bao-1":
            server.files = BLANK | {self.path: bolt(self.buckets or EMPTY_STORE, write=len(self.calls))}
            if self.spoiled:
                self.spoiled -= 1
                return Result(b"torn", b"", WRITTEN_MEANWHILE)
        return super()._blocks(server, words, _stdin)


def triage_after_loss(world: World) -> TriageReport:
    world.lose("bao-1", "bao-2")
    return plugin.triage(Stage(world).context, CLUSTER)


@pytest.mark.parametrize("spoiled", [0, 2])
def test_a_member_that_keeps_asking_to_join_is_known_to_be_empty(spoiled: int) -> None:
    report = triage_after_loss(Writing(spoiled=spoiled))

    assert report.authority is Authority.MAJORITY_LOST
    assert "bao-1 is empty" in report.authority_reason


@pytest.mark.parametrize(
    "change",
    [{"path": "raft/raft.db", "buckets": EMPTY_LOG}, {"buckets": LARGE_STORE}, {"spoiled": 3}],
    ids=["the log", "a store that takes several reads", "during every read"],
)
def test_files_that_were_not_read_at_one_moment_prove_nothing(change: dict[str, object]) -> None:
    report = triage_after_loss(Writing(**change))

    assert report.authority is Authority.UNDETERMINABLE
    assert CHANGED in report.authority_reason


@pytest.mark.parametrize("is_written", [False, True])
def test_the_script_notices_a_write_during_its_read(tmp_path: Path, is_written: bool) -> None:
    file = tmp_path / "vault.db"
    content = bytes(range(256)) * 4096  # more than a pipe holds, so that the script waits for its reader
    file.write_bytes(content)

    argv = script(BLOCKS, str(file), "1", "1000")
    with subprocess.Popen(argv, bufsize=0, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout
        first_byte = process.stdout.read(1)
        if is_written:
            with file.open("r+b") as written:
                written.write(b"another attempt to join")
        rest, complaint = process.communicate()

    assert first_byte + rest == content[BLOCK:]
    assert process.returncode == (WRITTEN_MEANWHILE if is_written else 0)
    assert (b"the server wrote to its files" in complaint) == is_written
