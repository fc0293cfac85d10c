"""MongoDB and VictoriaMetrics, against their own tools."""

from __future__ import annotations

import subprocess
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from socket import socket

import pymongo
from measure import Taken, hasteward, pipe
from repositories import Repositories, repositories
from round_trip import PIPE
from trial import OURS, Comparison, Trial, Way

from hasteward_lab.ports import free_port

MONGODB = Path(__file__).parents[2] / ".tools" / "mongodb" / "bin"
DOCUMENT_BYTES = 500


@contextmanager
def serving(port: int, *argv: str) -> Iterator[None]:
    """Run a server, from when it listens on the port."""
    with subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            with socket() as probe:
                while probe.connect_ex(("127.0.0.1", port)):
                    assert process.poll() is None, argv
                    time.sleep(0.1)
            yield
        finally:
            process.kill()


def mongodb(trial: Trial, stored: Repositories) -> Iterator[Comparison]:
    """A replica set of one member."""
    random, megabytes, port = trial.random(), trial.amount(small=1, usual=100), free_port()
    (stored.folder / "data").mkdir()
    options = (f"--dbpath={stored.folder}/data", f"--port={port}", "--nounixsocket", "--replSet=rs")
    with (
        serving(port, str(MONGODB / "mongod"), *options),
        pymongo.MongoClient("127.0.0.1", port, directConnection=True) as client,
    ):
        client.admin.command(
            "replSetInitiate", {"_id": "rs", "members": [{"_id": 0, "host": f"127.0.0.1:{port}"}]}
        )
        while not client.admin.command("hello")["isWritablePrimary"]:
            time.sleep(0.1)
        names = [f"c{number}" for number in range(random.randint(3, 6))]
        for _ in range(megabytes):
            sizes = (random.randrange(DOCUMENT_BYTES) for _ in range(1_000_000 // DOCUMENT_BYTES))
            documents = [{"size": size, "text": random.randbytes(size).hex()} for size in sizes]
            client.shop[random.choice(names)].insert_many(documents)
        for name in names:
            client.shop[name].create_index("size")
        total = client.shop.command("dbStats")["objects"]
        via = f"env PATH={MONGODB}:/usr/bin:/bin"
        where = (
            "-e",
            "standalone",
            "-n",
            "bench",
            "-c",
            "mongo",
            "--db-type=mongo",
            f"--db-port={port}",
            "--via",
            via,
        )
        dump = f"{via} mongodump --port {port} --oplog --archive | restic backup -q --stdin"
        ways = {
            OURS: Way(partial(hasteward, "backup", *where, **stored.at(OURS)), partial(stored.fresh, OURS)),
            PIPE: Way(partial(pipe, dump, **stored.at(PIPE)), partial(stored.fresh, PIPE)),
        }
        yield from trial.compare(f"backup, MongoDB, {megabytes:,} MB", ways)

        def restore() -> Taken:
            taken = hasteward("restore", *where, "--yes", **stored.at(OURS))
            assert client.shop.command("dbStats")["objects"] == total
            return taken

        load = f"restic dump latest /stdin | {via} mongorestore --port {port} --oplogReplay --archive"
        yield from trial.against(
            f"restore, MongoDB, {megabytes:,} MB",
            restore,
            PIPE,
            partial(pipe, load, **stored.at(PIPE)),
            partial(client.drop_database, "shop"),
        )


def victoriametrics(trial: Trial, stored: Repositories) -> Iterator[Comparison]:
    random, series, port = trial.random(), trial.amount(small=100, usual=100_000), free_port()
    data, url = stored.folder / "data", f"http://127.0.0.1:{port}"
    with serving(port, "victoria-metrics", f"-storageDataPath={data}", f"-httpListenAddr=127.0.0.1:{port}"):
        samples = "".join(f'birds{{n="{number}"}} {random.random()}\n' for number in range(series))
        for path, body in (("/api/v1/import/prometheus", samples.encode()), ("/internal/force_flush", None)):
            urllib.request.urlopen(url + path, body).close()  # noqa: S310 (ours)
        (stored.folder / "ours").mkdir()
        where = ("-e", "victoriametrics", "-n", "bench", "-c", "metrics", "--via", "", "--method=native")
        settings = (
            f"--vm-url={url}",
            f"--vm-data-path={data}",
            f"--vm-destination=fs://{stored.folder}/ours",
        )
        vmbackup = f"vmbackup -storageDataPath={data} -snapshot.createURL={url}/snapshot/create"
        yield from trial.against(
            f"backup, VictoriaMetrics, {series:,} series",
            partial(hasteward, "backup", *where, *settings, XDG_STATE_HOME=str(stored.folder / "state")),
            "`vmbackup`",
            partial(pipe, f"{vmbackup} -httpListenAddr=127.0.0.1:0 -dst=fs://{stored.folder}/plain"),
        )


def comparisons(trial: Trial) -> Iterator[Comparison]:
    for part in (mongodb, victoriametrics):
        with repositories() as stored:
            yield from part(trial, stored)
