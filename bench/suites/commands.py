"""The other commands on a PostgreSQL database and its repository, against the same work by hand."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from functools import partial

import postgresql_server
from measure import Taken, pipe, run
from postgresql_server import WHERE, Server
from repositories import PASSWORD, create
from round_trip import PIPE, by_hand, ours, the_pipe
from shapes import ORDERS, POSTGRESQL, application
from trial import OURS, Comparison, Trial

from hasteward_lab.programs import postgres_bin

#: as in a scratch server
NO_DURABILITY = "-c fsync=off -c wal_level=minimal -c max_wal_senders=0 -c shared_buffers=128MB"
DUMP = "restic dump latest /stdin"
ORDERS_DUMP = f"{DUMP} | sed -n '/^COPY public.{ORDERS} /,/^\\\\.$/p'"
ONE_TABLE = ("--database=shop0", f"--table=public.{ORDERS}")


def reading(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """Commands that change nothing."""
    psql, file = f"{server.client}psql -XU postgres", str(server.stored.folder / "export.sql")
    backups = ours(server, "get", "backups", *WHERE[:6])().data["backups"]
    ids = "$(restic list -q snapshots | head -2)"
    export = ("export", *WHERE, "--force", "-o", file)
    commands = {
        "doctor": (("doctor", *server.where), "`psql`, restic", f"{psql} -l && restic cat config"),
        "get kept": (("get", "kept", *server.where), "`psql`", f"{psql} -l"),
        "get backups": (("get", "backups"), "restic", "restic snapshots"),
        "get repositories": (("get", "repositories"), "restic", "restic snapshots"),
        "key list": (("key", "list"), "restic", "restic key list"),
        "stats": (("stats",), "restic", "restic stats --mode raw-data"),
        "check --read-data": (("check", "--read-data"), "restic", "restic check --read-data"),
        "ls": (("ls", *WHERE[:6], "shop0"), "`grep`", f"{DUMP} | grep '^CREATE TABLE'"),
        "diff": (("diff", *(backup["id"] for backup in backups)), "restic", f"restic diff {ids}"),
        "diff --rows": (
            ("diff", "--rows", *server.where),
            "`diff`",
            f"diff <({DUMP}) <({server.dump}); [ $? != 2 ]",
        ),
        "export": (export, "restic", f"{DUMP} >{file}"),
        "export --table": ((*export, *ONE_TABLE), "`sed`", f"{ORDERS_DUMP} >{file}"),
    }
    for command, (argv, peer, line) in commands.items():
        yield from trial.against(f"`{command}`, {data}", ours(server, *argv), peer, by_hand(server, line))


def verify(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """By hand, the dump is loaded into a running, empty server, which is then dumped into nothing."""
    programs = postgres_bin(None)

    def load_and_dump() -> Taken:
        with postgresql_server.server(programs, NO_DURABILITY) as socket:
            line = f"{DUMP} | {programs}/psql -Xq && {programs}/pg_dumpall"
            return pipe(line, **server.stored.at(PIPE), PGHOST=socket, PGUSER="postgres")

    def verified() -> Taken:
        taken = ours(server, "verify", *WHERE, "--via", "", "--programs", programs)()
        assert taken.data["verdict"] == "verified"
        return taken

    yield from trial.against(f"`verify`, {data}", verified, "load and dump", load_and_dump)


def importing(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """By hand, the file is loaded into a running, empty server, which is then backed up by the pipe."""
    programs = postgres_bin(None)
    file = server.stored.folder / "foreign.sql"
    by_hand(server, f"{server.dump} >{file}")()

    def load_and_back_up() -> Taken:
        with postgresql_server.server(programs, NO_DURABILITY) as socket:
            line = f"{programs}/psql -Xq <{file} && {programs}/pg_dumpall | restic backup -q --stdin"
            return pipe(line, **server.stored.at(PIPE), PGHOST=socket, PGUSER="postgres")

    def change_file() -> None:
        """The same dump is not imported twice."""
        with file.open("a") as dump:
            dump.write("--\n")

    imported = ours(server, "import", str(file), *WHERE, "--via", "", "--programs", programs)
    yield from trial.against(
        f"`import`, {data}", imported, "load and the pipe", load_and_back_up, change_file
    )


def keeping(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    keep = ours(server, "keep", *WHERE[:6], "--label=bench")
    yield from trial.against(
        f"`keep`, {data}", keep, "restic", by_hand(server, "restic tag --set $RANDOM latest")
    )


def copy(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    stored = server.stored
    source, target, empty = (stored.folder / name for name in (OURS, "target", "empty-target"))
    create(empty)

    def empty_target() -> None:
        stored.forget(target.name)
        shutil.copytree(empty, target)

    origin = {"RESTIC_FROM_REPOSITORY": str(source), "RESTIC_FROM_PASSWORD": PASSWORD}
    plain = partial(run, ["restic", "copy", "-q"], **stored.at(target.name), **origin)
    yield from trial.against(
        f"`copy`, {data}", ours(server, "copy", f"--to={target}"), "restic", plain, empty_target
    )


def replacing(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """A table's restore, and what follows a restore over live data. By hand, databases are only renamed."""
    psql = f"{server.client}psql -XqU postgres -v ON_ERROR_STOP=1"
    create_table = f"{psql} -d shop0 -c 'CREATE TABLE back (LIKE {ORDERS} INCLUDING ALL)'"
    yield from trial.against(
        f"`restore --table`, {data}",
        ours(server, "restore", *server.where, *ONE_TABLE, "--as=back", "--yes"),
        "`sed`",
        by_hand(server, f"{create_table} && {ORDERS_DUMP} | sed '1s/{ORDERS}/back/' | {psql} -d shop0"),
        lambda: server.ask("SET client_min_messages = warning; DROP TABLE IF EXISTS back"),
    )
    restore = ours(server, *server.restore_arguments())
    restore()
    rename = f"{psql} -c 'ALTER DATABASE shop0 RENAME TO other; ALTER DATABASE other RENAME TO shop0'"
    undo = ours(server, "undo", *server.where, "--yes")
    yield from trial.against(f"`undo`, {data}", undo, "`psql`", by_hand(server, rename))

    def discard() -> Taken:
        taken = ours(server, "discard", *server.where, "--yes", "--force")()
        restore()
        return taken

    def drop() -> Taken:
        server.psql("CREATE DATABASE other TEMPLATE shop0")
        return by_hand(server, f"{psql} -c 'DROP DATABASE other'")()

    yield from trial.against(f"`discard`, {data}", discard, "`psql`", drop)


def comparisons(trial: Trial) -> Iterator[Comparison]:
    yield from trial.against(
        "`--help`", partial(run, ["hasteward", "--help"]), "restic", partial(run, ["restic", "--help"])
    )
    megabytes = trial.amount(small=1, usual=100)
    with postgresql_server.started("host") as server:
        server.fill(application(trial.random(), POSTGRESQL, megabytes))
        server.stored.fresh(OURS)
        server.stored.fresh(PIPE)
        for _ in range(2):
            ours(server, "backup", *server.where)()
            the_pipe(server).back_up(**server.stored.at(PIPE))
        for part in (reading, copy, verify, importing, keeping, replacing):
            yield from part(trial, server, f"{megabytes:,} MB")
