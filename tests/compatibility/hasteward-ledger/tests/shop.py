"""A ledger of three members in memory: its operator, its volumes, and `ledgerctl`."""

from __future__ import annotations

import copy
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward_ledger.cluster import BACKUPS, HALTED, LEDGERS, halted
from hasteward_ledger.dump import END

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, PodRef
from hasteward.testing import HEALTHY, FakeKubernetes, Result, VirtualClock, World

CLUSTER = ClusterRef("ledger", "db", "shop")
TOKEN = "t0ken"
LEAD, LAST = "shop-0", "shop-2"
BOOKS = {"sales": b"# book sales\n1 apples\n2 pears\n", "stock": b"# book stock\n1 nails\n"}


@dataclass
class Volume:
    """`marks` are books beside the live ones, with the run and kind of who made them."""

    epoch: int = 2
    own: int = 0
    books: dict[str, bytes] = field(default_factory=lambda: dict(BOOKS))
    marks: dict[str, str] = field(default_factory=dict)

    @property
    def position(self) -> str:
        entries = sum(text.count(b"\n") for text in self.books.values())
        return f"{self.epoch} {entries} {self.own}\n"


class Shop:
    def __init__(self, state: str) -> None:
        self.volumes = {f"shop-{number}": Volume() for number in range(3)}
        self.crashed: set[str] = set()
        if state == "strayed":
            more = {"sales": BOOKS["sales"] + b"3 plums\n"}
            self.volumes[LAST] = Volume(3, 1, dict(BOOKS) | more)
        self.api = FakeKubernetes(self.run)
        body = {"metadata": {"name": "shop", "annotations": {HALTED: "shop-9"}}, "spec": {"members": 3}}
        self.api.add(LEDGERS, _in_db(body) | {"status": {"primary": LEAD}})
        for name in self.volumes:
            self.api.add(PERSISTENT_VOLUME_CLAIMS, _in_db({"metadata": {"name": f"data-{name}"}}))
        self.tick()
        if state == "down":
            self.crashed.add(LAST)

    def tick(self) -> None:
        """The operator makes pods and backups, the kubelet starts helpers."""
        for name in self.volumes:
            if (PODS.title, "db", name) not in self.api.objects:
                self.crashed.discard(name)
                spec = {"containers": [{"name": "ledger"}]}
                labels = {"ledger": "shop"}
                self.api.add(PODS, _in_db({"metadata": {"name": name, "labels": labels}, "spec": spec}))
        for (kind, _, name), body in list(self.api.objects.items()):
            if kind == BACKUPS.title and "status" not in body:
                self.api.add(BACKUPS, body | {"status": {"phase": "Done", "shelf": "cellar"}})
            if kind == PODS.title and name.startswith("hasteward-") and "status" not in body:
                self.api.add(PODS, body | {"status": {"phase": "Running"}})

    def serves(self, name: str) -> bool:
        stopped = halted(self.api.objects[LEDGERS.title, "db", "shop"])
        return (
            (PODS.title, "db", name) in self.api.objects and name not in self.crashed and name not in stopped
        )

    def follows(self, name: str) -> bool:
        """Then it holds what the primary holds."""
        volume, lead = self.volumes[name], self.volumes[LEAD]
        if not (self.serves(name) and self.serves(LEAD)) or volume.epoch != lead.epoch or name == LEAD:
            return False
        volume.books = dict(lead.books)
        return True

    def run(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if pod.name in self.volumes:
            name = pod.name
        else:
            (volume,) = self.api.objects[PODS.title, "db", pod.name]["spec"]["volumes"]
            name = volume["persistentVolumeClaim"]["claimName"].removeprefix("data-")
        held = self.volumes[name]
        files = {"cat": held.position, "tar": repr(held.books)}
        if argv[0] != "ledgerctl":  # what is neither is the search for orphans
            return Result(files.get(argv[0], "").encode())
        verb, words = argv[1], list(argv[2:])
        if verb != "import" and stdin != f"{TOKEN}\n".encode():
            return Result(stderr=b"wrong token", exit_status=3)
        if verb not in {"running", "copy"} and not self.serves(name):
            return Result(stderr=b"connection refused", exit_status=2)
        said = getattr(self, f"_{verb}")(name, held, words, stdin)
        return said if isinstance(said, Result) else Result(said.encode())

    def _running(self, name: str, *_: Any) -> str:
        return "yes\n" if self.serves(name) else "no\n"

    def _copy(self, name: str, _held: Volume, words: list[str], _stdin: bytes) -> str:
        self.volumes[name] = copy.deepcopy(self.volumes[words[0]])
        return ""

    def _status(self, name: str, held: Volume, *_: Any) -> str:
        leader = LEAD if self.follows(name) else ""
        return f"@@ position 0\n{held.position}@@ follows 0\n{leader}\n"

    def _books(self, _name: str, held: Volume, *_: Any) -> str:
        return " ".join(name for name in held.books if "." not in name)

    def _export(self, _name: str, held: Volume, words: list[str], _stdin: bytes) -> Result:
        return Result(held.books[words[0]] + END)

    def _import(self, _name: str, held: Volume, words: list[str], stdin: bytes) -> str:
        held.books[words[0]] = stdin
        held.marks[words[0]] = f"{words[0].rpartition('-')[2]} loading"
        return ""

    def _left(self, _name: str, held: Volume, *_: Any) -> str:
        return "".join(f"{name} {mark}\n" for name, mark in held.marks.items())

    def _drop(self, _name: str, held: Volume, words: list[str], _stdin: bytes) -> str:
        for book in words:
            del held.books[book], held.marks[book]
        return ""

    def _exchange(self, _name: str, held: Volume, words: list[str], _stdin: bytes) -> str:
        run, kind, kept, *pairs = words
        for live, new in (pair.split("=") for pair in pairs):
            held.books[f"{live}.{kept}"], held.books[live] = held.books[live], held.books.pop(new)
            held.marks[f"{live}.{kept}"] = f"{run} {kind}"
            del held.marks[new]
        return ""

    # -- what a test may see -----------------------------------------------------------------------------

    def content(self) -> dict[str, bytes]:
        return {name: text for name, text in self.volumes[LEAD].books.items() if "." not in name}

    def damage(self) -> None:
        self.volumes[LEAD].books["sales"] = b"# book sales\n1 nothing\n"

    def residue(self) -> list[str]:
        return [name for name, mark in self.volumes[LEAD].marks.items() if mark.endswith("loading")]


def _in_db(body: dict[str, Any]) -> dict[str, Any]:
    return body | {"metadata": body["metadata"] | {"namespace": "db"}}


class Operator(VirtualClock):
    """Works whenever somebody waits."""

    def __init__(self, shop: Shop) -> None:
        super().__init__()
        self._shop = shop

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds)
        self._shop.tick()


def world(state: str = HEALTHY) -> World:
    shop = Shop(state)
    return World(
        cluster=CLUSTER,
        kubernetes=shop.api,
        content=shop.content,
        damage=shop.damage,
        residue=shop.residue,
        clock=Operator(shop),
        options={"ledger_token": TOKEN, "ledger_format": "plain", "ledger_skip": ()},
    )
