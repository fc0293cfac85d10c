"""The extract conformance tests for cnpg, on fakes."""

from __future__ import annotations

import functools
import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward.pipelines.backup.escrow import Escrow
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward.testing import FakeRepository, Program, Result, World
from hasteward_cnpg.capture.pgdata import save_pgdata
from hasteward_cnpg.collect.files import DataLocation
from hasteward_cnpg.extract import POSITION_SQL, START
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import DATA_DIRECTORY
from hasteward_kit.scratch.capture_pod import UNPACK
from hasteward_sql.postgresql.collect import catalog
from hasteward_testing.conformance import ExtractConformance

from tests.engines.cnpg.support import heal_kit

GLOBALS: dict[str, Any] = {
    "roles": [],
    "superuser": "postgres",
    "memberships": [],
    "tablespaces": [],
    "settings": [],
}
DATABASE = {
    "oid": 5,
    "datname": "postgres",
    "datallowconn": True,
    "datconnlimit": -1,
    "bytes": 8_000_000,
    "encoding_name": "UTF8",
    "datcollate": "C",
    "datctype": "C",
    "owner": "postgres",
    "tablespace": "pg_default",
    "datistemplate": False,
    "acl": None,
    "grants": None,
    "comment": None,
    "settings": [],
}
#: answers about object counts, owners, privileges, superuser-only objects, sizes, and the locale of money
ANSWERS = (
    {},
    [],
    {"rights": [], "defaults": []},
    {"superuser": [], "extensions": [], "members": []},
    {},
    None,
)

#: answers to queries that are sent separately
ALONE = {
    POSITION_SQL: {"number": 170004, "text": "17.4", "lsn": "0/7000000", "prepared": 0},
    catalog.GLOBALS_SQL: GLOBALS | {"databases": [DATABASE]},
    catalog.PARAMETERS_SQL: [[], None],  # with the room for shared sessions, which one database does not need
}


@dataclass
class ScratchServer:
    """A fake scratch server: it stores the uploaded files, and its dump identifies them."""

    others: Program
    held: dict[str, bytes] = field(default_factory=dict)
    started: set[str] = field(default_factory=set)

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if "-scratch-" not in pod.name:
            return self.others(pod, argv, stdin)
        words = list(argv)
        if UNPACK in words:
            self.held[pod.name] = stdin
            return Result()
        if START in words:
            if pod.name not in self.held:
                return Result(b"", b"pg_ctl: directory is not a database cluster directory", 1)
            self.started.add(pod.name)
            return Result(b"...")
        return self._client(pod.name, words, stdin) if {"psql", "pg_dump"} & {*words} else Result()

    def _client(self, pod: str, words: list[str], stdin: bytes) -> Result:
        if words[-1] == "--help":
            return Result(b"--restrict-key=RESTRICT_KEY")
        if pod not in self.started:
            return Result(b"", b"connection to server on socket failed", 2)
        if "pg_dump" in words:
            dump = self.held[pod].replace(b"\0", b"") + b"\n-- PostgreSQL database dump complete\n--\n"
            return Result(dump + b"\0" + json.dumps([*ANSWERS, True])[1:-1].encode())
        for sql, answer in ALONE.items():
            if any(sql.strip() in word for word in words):
                return Result(json.dumps(answer).encode())
        if b"pg_locks" in stdin:  # after a stall; no lock is held
            return Result(json.dumps({"standbys": None, "locks": []}).encode())
        return Result()


@functools.cache
def stored() -> FakeRepository:
    """A capture of pg-3, as a repair makes it."""
    _, world = heal_kit.make("diverged")
    helper = PodRef("db", "hasteward-pg-3", "helper")
    volumes = [{"name": "v0", "persistentVolumeClaim": {"claimName": "pg-3"}}]
    spec = {"containers": [{"name": "helper", "image": "postgresql:17"}], "volumes": volumes}
    world.kubernetes.add(PODS, {"metadata": {"name": helper.name, "namespace": "db"}, "spec": spec})
    context = world.context()
    escrow = Escrow(TestExtract().addressed(), context, world.cluster, world.repository)
    place = DataLocation(helper, DATA_DIRECTORY)
    save_pgdata(context, world.cluster, escrow, member="pg-3", ordinal=3, place=place)
    return world.repository


class TestExtract(ExtractConformance):
    """Extracts a capture of pg-3 in a dedicated scratch pod."""

    engine = plugin

    def captured(self) -> World:
        _, world = heal_kit.make("diverged")
        world.kubernetes.program = ScratchServer(world.kubernetes.program)
        world.repository.files |= stored().files
        world.repository.listed += stored().listed
        world.context()  # the repair's context
        return world
