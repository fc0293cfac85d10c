"""Backup, verify and restore of one large PostgreSQL database, once each. It is not part of `make bench`.

The database is dropped after its backup, so twice its size in /tmp is enough.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from measure import Taken, hasteward
from page import Row, show, table
from postgresql_server import WHERE, Server, started

from hasteward_lab.programs import postgres_bin

DATABASE = "archive"
#: A quarter of each document is random, and the rest repeats.
FILL = """
CREATE TABLE authors AS SELECT n AS id, md5(n::text) AS name FROM generate_series(1, {authors}) n;
CREATE TABLE documents AS SELECT n AS id, (1 + n * 7919 % {authors})::int AS author,
  timestamptz '2026-01-01' + n * interval '1 s' AS at,
  encode(sha512(int8send(n)) || sha512(int8send(-n)) || sha512(int8send(n << 32)), 'base64')
    || repeat(md5((n % 997)::text), 21) AS body
  FROM (SELECT generate_series(1, {documents}::bigint) AS n) numbers;
ALTER TABLE authors ADD PRIMARY KEY (id), ADD UNIQUE (name);
ALTER TABLE documents ADD PRIMARY KEY (id), ADD FOREIGN KEY (author) REFERENCES authors;
CREATE INDEX ON documents (author);
CREATE INDEX ON documents (at);
"""
#: on disk, with its share of the indexes
DOCUMENT_BYTES = 1080
FINGERPRINT = """
SELECT count(*), sum(hash_record_extended(documents, 0)) FROM documents;
SELECT count(*), sum(hash_record_extended(authors, 0)) FROM authors;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1;
SELECT conname, convalidated FROM pg_constraint WHERE connamespace = 'public'::regnamespace ORDER BY 1;
"""
HEADS = ("", "time", "peak memory", "largest child process", "peak additional disk space")
SAMPLE_SECONDS = 1


def gigabytes(size: int) -> str:
    """Format a number of bytes."""
    return f"{size / 1e9:.2f} GB"


def disk_usage(folders: Sequence[str]) -> int:
    """Return the bytes that the folders take. Files vanish while du counts, so its status is ignored."""
    output = subprocess.run(["du", "-scB1", *folders], capture_output=True, text=True, check=False).stdout
    return int(output.splitlines()[-1].split()[0])


def watched(server: Server, *arguments: str) -> tuple[Taken, Row]:
    """Run a command, and watch the growth of the server, the repository and the temporary files."""
    server.settle()
    with tempfile.TemporaryDirectory(prefix="hsl-") as temporary, ThreadPoolExecutor() as pool:
        # the scratch server may run as another user
        Path(temporary).chmod(0o1777)
        folders = [server.psql("SHOW data_directory").strip(), str(server.stored.folder), temporary]
        before = peak = disk_usage(folders)
        running = pool.submit(hasteward, *arguments, **server.stored.at("ours"), TMPDIR=temporary)
        while not running.done():
            wait([running], SAMPLE_SECONDS)
            peak = max(peak, disk_usage(folders))
    taken = running.result()
    memory = (f"{taken.mib:.0f} MiB", f"{taken.child_mib:.0f} MiB")
    return taken, (arguments[0], f"{taken.wall:.0f} s", *memory, gigabytes(peak - before))


def rows(server: Server) -> Iterator[Row]:
    """Yield a row for each of the three commands."""
    hasteward("init", **server.stored.at("ours"))
    _, row = watched(server, "backup", *server.where)
    yield row
    server.drop()
    verified, row = watched(server, "verify", *WHERE, "--via", "", "--programs", postgres_bin(None))
    if verified.data["verdict"] != "verified":
        sys.exit(f"verify: {verified.data}")
    yield row
    _, row = watched(server, *server.restore_arguments())
    yield row


def measured(megabytes: int) -> Iterator[str]:
    """Yield the lines to print."""
    documents = megabytes * 1_000_000 // DOCUMENT_BYTES
    with started("host", megabytes) as server:
        server.databases = [DATABASE]
        server.psql(f"CREATE DATABASE {DATABASE}")
        server.psql(FILL.format(documents=documents, authors=documents // 100), DATABASE)
        original = server.psql(FINGERPRINT, DATABASE)
        size = int(server.psql(f"SELECT pg_database_size('{DATABASE}')"))
        largest = int(server.psql("SELECT pg_table_size('documents')", DATABASE))
        yield f"{gigabytes(size)} on disk; the largest table has {gigabytes(largest)} in {documents:,} rows."
        yield from table(HEADS, rows(server))
        restored = server.psql(FINGERPRINT, DATABASE)
        if restored != original:
            sys.exit(f"the restored database differs:\n{restored}\nthe original:\n{original}")
        yield "Rows, indexes and constraints are those of the original."


def main() -> None:
    """Measure as the command line asks."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=15_000, help="size of the database on disk")
    show(measured(parser.parse_args().megabytes))


if __name__ == "__main__":
    main()
