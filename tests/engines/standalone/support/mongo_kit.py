"""A real MongoDB for the tests; `tools/setup` fetches one where micromamba is installed."""

from __future__ import annotations

import contextlib
import hashlib
import os
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pymongo
import pytest
from local_servers import free_port, make_certificate

from hasteward import DumpProof, DumpSink, Section
from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, SnapshotType
from hasteward.pipelines.backup.run import save_proven

from tests.engines.standalone.support.standalone_kit import CLUSTER, PASSWORD, Steward

PROGRAMS = Path(__file__).parents[4] / ".tools" / "mongodb" / "bin"
needs_mongo = pytest.mark.skipif(
    not (PROGRAMS / "mongod").exists(),
    reason="no MongoDB: micromamba create -p .tools/mongodb -c conda-forge mongodb mongo-tools",
)
#: the folder of mongodump and mongorestore; the other tools are taken from `PROGRAMS` if it lacks them
TOOLS = Path(os.environ.get("HASTEWARD_MONGO_TOOLS") or PROGRAMS).absolute()
PREFIX = ("env", f"PATH={TOOLS}:{PROGRAMS}:/usr/bin:/bin")
_NOT_OF_USERS = {"admin", "config", "local", "hasteward_journal"}


@dataclass
class Mongo:
    """A server, and a driver's connection to it."""

    port: int
    client: pymongo.MongoClient[Any]

    def names(self) -> list[str]:
        """The collections and views of users, with those that restores keep."""
        databases = set(self.client.list_database_names()) - _NOT_OF_USERS
        return sorted(
            f"{name}.{one}" for name in databases for one in self.client[name].list_collection_names()
        )

    def content(self) -> dict[str, Any]:
        """Options, indexes and documents of what is live."""
        found = {}
        for name in self.names():
            database, _, collection = name.partition(".")
            if not collection.startswith(("hasteward_", "system.views", "system.buckets.")):
                one = self.client[database][collection]
                options = one.options()
                indexes = {} if "viewOn" in options else one.index_information()
                found[name] = (options, indexes, sorted(map(repr, one.find())))
        return found

    def wipe(self) -> None:
        """Drop all but the accounts."""
        for name in set(self.client.list_database_names()) - {"admin", "config", "local"}:
            self.client.drop_database(name)


@contextlib.contextmanager
def mongod(folder: Path, *options: str) -> Iterator[int]:
    """Run a server; yields its port."""
    port = free_port()
    (folder / "data").mkdir(exist_ok=True)
    words = [str(PROGRAMS / "mongod"), f"--dbpath={folder}/data", f"--port={port}", "--nounixsocket"]
    words += ["--bind_ip=127.0.0.1,127.0.0.2", "--wiredTigerCacheSizeGB=0.25", *options]
    with (folder / "log").open("wb") as log, subprocess.Popen(words, stdout=log, stderr=log) as process:
        try:
            while "Waiting for connections" not in (said := (folder / "log").read_text()):
                assert process.poll() is None, said[-2000:]
                time.sleep(0.2)
            yield port
        finally:
            process.kill()


@contextlib.contextmanager
def replica_set(folder: Path) -> Iterator[Mongo]:
    """A replica set of one, with a password for root, and TLS for those who ask for it."""
    key, ca = folder / "key", make_certificate(folder, "server")
    key.write_text(os.urandom(16).hex())
    key.chmod(0o600)
    options = ["--replSet=rs", f"--keyFile={key}", "--setParameter=enableTestCommands=1"]
    options += ["--tlsMode=allowTLS", f"--tlsCertificateKeyFile={folder}/server.pem", f"--tlsCAFile={ca}"]
    with mongod(folder, *options, "--tlsAllowConnectionsWithoutCertificates") as port:
        with connected(port) as first:
            members = [{"_id": 0, "host": f"127.0.0.1:{port}"}]
            first.admin.command("replSetInitiate", {"_id": "rs", "members": members})
            while not first.admin.command("hello")["isWritablePrimary"]:
                time.sleep(0.1)
            first.admin.command("createUser", "root", pwd=PASSWORD, roles=["root"])
        with connected(port, username="root", password=PASSWORD) as client:
            yield Mongo(port, client)


def connected(port: int, **login: Any) -> pymongo.MongoClient[Any]:
    """A connection to the server on that port."""
    return pymongo.MongoClient("127.0.0.1", port, directConnection=True, **login)


def save_as_0_1_0(keeper: Steward, archive: bytes) -> str:
    """Save an archive as 0.1.0 did: what mongodump wrote, with the version of that program and no catalog."""

    def produce(sink: DumpSink) -> DumpProof:
        sink.write(archive)
        section = Section("archive", "", 0, len(archive), "sha256", hashlib.sha256(archive).hexdigest())
        return DumpProof("this host", "mongodump version: 100.13.0", (section,))

    context = keeper.context()
    names = {"engine": CLUSTER.engine, "cluster": CLUSTER.name, "namespace": CLUSTER.namespace}
    run = {"job": context.run.job, "run": context.run.id, "format": "mongo-archive-1", "proof": PROOF}
    tags = SnapshotTags(**names, type=SnapshotType.BACKUP, **run)
    return save_proven(context, keeper.repository, "here/shop-db/mongodump.archive", tags, produce).snapshot
