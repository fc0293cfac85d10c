"""The drill conformance tests for vault."""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from hasteward import testing
from hasteward.ports.kubernetes import PodRef
from hasteward.testing import HEALTHY, Program, Result
from hasteward_kit.scratch.port import DrillOptions
from hasteward_testing.conformance import DrillConformance
from hasteward_vault.facts.archive import Archive, ArchiveError
from hasteward_vault.facts.entries import encoded
from hasteward_vault.plugin import plugin

from tests.engines.vault.support import vault_kit
from tests.engines.vault.support.vault_files import bolt

ENTRIES = {f"core/{number}".encode(): b"sealed" * number for number in range(1, 20)}


def snapshot(entries: Mapping[bytes, bytes]) -> bytes:
    """A Raft snapshot with these entries."""
    return vault_kit.archive(state=b"".join(encoded(key, value) for key, value in entries.items()))


def entries_in(state: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Decode the output of `encoded`; only short entries are supported."""
    at = 0
    while at < len(state):
        end = at + 1 + state[at]
        key, value = state[at + 3 :][: state[at + 2]], state[at + 5 + state[at + 2] : end]
        yield key, value
        at = end


class ScratchServers:
    """The file of the server in each scratch pod; `others` are the members."""

    def __init__(self, others: Program) -> None:
        self.others = others
        self.files: dict[str, bytes] = {}

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if "-drill-" not in pod.name:
            return self.others(pod, argv, stdin)
        if argv[0] == "cat":
            return Result(self.files[pod.name])
        if argv[0] == "sh":  # the snapshot upload, which must include the checksums
            state = bytearray()
            found = Archive(state.extend)
            try:
                found.feed(zlib.decompressobj(wbits=31).decompress(stdin))
                found.conclude()
            except (zlib.error, ArchiveError) as error:
                return Result(b"", str(error).encode(), 2)
            self.files[pod.name] = bolt({b"data": dict(entries_in(bytes(state)))})
        return Result()


@pytest.mark.timeout(600)
class TestVault(DrillConformance):
    engine = plugin
    stride = 7
    keys = ""

    def world(self, state: str = HEALTHY) -> testing.World:
        assert state == HEALTHY
        truth = vault_kit.World(snapshot=snapshot(ENTRIES))

        def damage() -> None:
            truth.snapshot = snapshot(ENTRIES | {b"core/7": b"another"})

        world = testing.World(
            cluster=vault_kit.CLUSTER,
            kubernetes=truth.kubernetes(),
            content=lambda: truth.snapshot,
            damage=damage,
            options={"unseal_keys": self.keys},
            drill=DrillOptions(namespace="drills", image="openbao:2"),
        )
        world.kubernetes.program = ScratchServers(truth)
        return world


class TestWithUnsealKeys(TestVault):
    """The server is unsealed, too."""

    @pytest.fixture(autouse=True)
    def with_keys(self, tmp_path: Path) -> None:
        (tmp_path / "keys").write_text("one\ntwo\n")
        self.keys = str(tmp_path / "keys")


@pytest.mark.long
@pytest.mark.timeout(1800)
class TestEveryPlace(TestVault):
    """The same tests at every failure point."""

    stride = 1
