"""An in-memory cluster whose primary crashed because its volume is full, mostly of old WAL."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from hasteward import testing
from hasteward.ports.kubernetes import PodRef
from hasteward_cnpg.capture.wal import TAR
from hasteward_cnpg.collect import capacity
from hasteward_cnpg.collect.deep_triage import WAL
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.relocation import FREE_BLOCKS, MARK_SAVED, MOVE_BACK, MOVE_OUT, NO_ROOM, RECOVER
from hasteward_cnpg.resources import CLUSTERS
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.support.heal_kit import CLUSTER, Ticking, Truth

SEGMENT = 16 * 1024 * 1024
NAME = "0000000200000000{:08X}"


@dataclass
class FullTruth(Truth):
    """`segments` are the numbers of the WAL segments of pg-1; its volume has space for `size` of them."""

    segments: list[int] = field(default_factory=lambda: [1, 2, 3, 4, 5])
    size: int = 5
    #: whether the WAL is on the temporary volume
    moved: bool = False
    #: restart positions of its replication slots, as stored at its last checkpoint
    slots: dict[str, int] = field(default_factory=lambda: {"_cnpg_pg_2": 1, "_cnpg_pg_3": 1})
    logical: frozenset[str] = frozenset()
    unarchived: frozenset[int] = frozenset()
    #: wal_keep_size as a running server reports it
    keep: str = ""

    #: whether the server still runs, on its full volume
    running: bool = False

    def __post_init__(self) -> None:
        if not self.running:
            self.crashing.add("pg-1")

    @property
    def left(self) -> int:
        """The number of segments that fit on the volume of pg-1."""
        return self.size - (0 if self.moved else len(self.segments))

    def tick(self, api: FakeKubernetes) -> None:
        """The instance manager starts the server when one segment fits."""
        if self.left > 0 and not self.moved:
            self.crashing.discard("pg-1")
        super().tick(api)

    def run(self, api: FakeKubernetes, pod: PodRef, argv: list[str]) -> Result:
        """One exec."""
        scripts: dict[str, Callable[[list[str]], Result]] = {
            WAL: self._wal,
            MOVE_OUT: self._move_out,
            MOVE_BACK: self._move_back,
            RECOVER: self._recover,
            TAR: self._save,
            MARK_SAVED: self._mark,
            FREE_BLOCKS: self._free_blocks,
            capacity._MEASURE_SCRIPT: self._all_volumes,
        }
        script = argv[argv.index("-c") + 1] if "-c" in argv else ""
        if script == "CHECKPOINT":
            return self._checkpoint()
        if script not in scripts or (script == capacity._MEASURE_SCRIPT and pod.name != "pg-1"):
            return super().run(api, pod, argv)
        if script in {MOVE_OUT, MOVE_BACK, RECOVER}:
            assert not self.serves(api, "pg-1"), "a server is running on these files"
        self.ran.append(scripts[script].__name__.removeprefix("_"))
        return scripts[script](argv[argv.index("-c") + 3 :])

    def _look(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        own = self._member(api, pod) == "pg-1"
        self.free = self.left * SEGMENT // 1024 if own else 4 * 1024 * 1024
        return super()._look(api, pod, words)

    def _serves(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        return Result(b"gone\n") if pod.name.startswith("hasteward-") else super()._serves(api, pod, words)

    def _wal(self, _words: list[str]) -> Result:
        names = "".join(f"{NAME.format(number)}\n" for number in self.segments)
        ready = "".join(f"{NAME.format(number)}.ready\n" for number in sorted(self.unarchived))
        slots = "".join(
            f"{name} 17112225 1 5 200 {16384 if name in self.logical else 0} {at * SEGMENT}\n"
            for name, at in sorted(self.slots.items())
        )
        return Result(
            f"@@segments\n{names}@@status\n{ready}@@slots\n{slots}@@special\n@@keep\n{self.keep}@@end\n".encode()
        )

    def _move_out(self, _words: list[str]) -> Result:
        self.moved = True
        return Result()

    def _all_volumes(self, _words: list[str]) -> Result:
        row = f"/dev/x 9999999 1 {self.left * SEGMENT // 1024} 1% /var/lib/postgresql/data\n"
        return Result(f"Filesystem 1024-blocks Used Available Capacity Mounted on\n{row}{row}".encode())

    def _free_blocks(self, _words: list[str]) -> Result:
        return Result(f"{self.left * SEGMENT // 1024 + 8}\n".encode())

    def _mark(self, words: list[str]) -> Result:
        last = int(words[1][16:], 16)
        self.unarchived = frozenset(number for number in self.unarchived if number > last)
        return Result()

    def _checkpoint(self) -> Result:
        """A running server removes what is archived, and older than all slots and wal_keep_size."""
        self.ran.append("checkpoint")
        oldest = min([5 - int(self.keep or 0) // 16, *(5 for _ in self.slots)])
        self.segments = [number for number in self.segments if number >= oldest or number in self.unarchived]
        return Result()

    def _save(self, words: list[str]) -> Result:
        assert self.moved or (self.running and words[1])
        return Result(repr(sorted(self.unarchived)).encode() + bytes(1024))

    def _move_back(self, _words: list[str]) -> Result:
        if self.moved and len(self.segments) > self.size:
            return Result(b"", b"81920 KiB of WAL, 16384 KiB free", NO_ROOM)
        self.moved = False
        return Result()

    def _recover(self, words: list[str]) -> Result:
        """PostgreSQL's WAL retention rule, as `test_wal_relocation` verifies it on real servers."""
        assert self.moved
        _, _, _, _, keep, archive, *statements = words
        for statement in statements:
            if "pg_drop_replication_slot" in statement:
                self.slots.pop(statement.split("'")[1], None)
                continue
            _, slot, _, position, _ = statement.split("'")
            self.slots[slot] = max(self.slots[slot], Lsn.parse(position).position // SEGMENT)
        oldest = min([5 - int(keep) // 16, *self.slots.values()])
        kept = self.unarchived if archive == "on" else frozenset[int]()
        self.segments = [number for number in self.segments if number >= oldest or number in kept]
        return Result(b"backend> Database cluster state:               shut down\n")


def make(truth: FullTruth | None = None) -> tuple[FullTruth, testing.World]:
    """Build a world; returns it with its true state."""
    truth = truth or FullTruth()
    api = truth.kubernetes()
    body = api.objects[CLUSTERS.title, "db", "pg"]
    api.add(CLUSTERS, body | {"spec": body["spec"] | {"storage": {"size": "80Mi"}}})
    return truth, testing.World(
        cluster=CLUSTER,
        kubernetes=api,
        content=truth.content,
        damage=lambda: None,
        residue=truth.residue,
        clock=Ticking(truth, api),
    )
