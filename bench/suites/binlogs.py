"""MariaDB's saved binary logs: runs of the log job, and recoveries against the same steps by hand."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from mariadb_server import Server, started
from measure import Taken, hasteward, pipe
from recovery import WORK, recoveries
from round_trip import PIPE, by_hand, ours
from shapes import MARIADB, ORDERS, application
from trial import OURS, Comparison, Trial, Way

OPTIONS = ("--log-bin=log", "--binlog-format=ROW")
#: Rows of 2 KB that compress to a half. The table is emptied, so that only the log grows.
TRAFFIC = (
    "INSERT INTO traffic.rows_ SELECT seq, HEX(RANDOM_BYTES(1000)) FROM traffic.seq_1_to_500;"
    "TRUNCATE traffic.rows_;"
)
TABLE = "CREATE DATABASE traffic; CREATE TABLE traffic.rows_ (id INT, text VARBINARY(2000)) ENGINE=MEMORY"
PEER = "restic on the files"
#: $C leads to the programs, $H is the live server's folder, and $AT the moment in UTC
BY_HAND = """set -e
S=$(mktemp -d -p "${TMPDIR:-/var/tmp}"); O="--no-defaults --datadir=$S/data --tmpdir=$S --user=$(id -un)"
end() { [ ! -d $S ] || { kill -KILL $! || :; rm -rf $S; }; }; trap end EXIT
mariadb-install-db $O --skip-test-db --auth-root-authentication-method=normal
/usr/sbin/mariadbd $O --socket=$S/s --skip-networking --innodb-flush-log-at-trx-commit=0 \
  --max-allowed-packet=1G 2>$S/log &
until [ -S $S/s ]; do kill -0 $!; sleep .1; done
restic dump latest --path /stdin /stdin | $C mariadb -S $S/s
restic restore -q latest:$H/data --tag logs --target $S/logs
TZ=UTC mariadb-binlog --no-defaults --stop-datetime="$AT" $S/logs/log.0* | $C mariadb -S $S/s
$C mariadb-dump -S $S/s --single-transaction shop0 | restic backup -q --stdin
end
$C mariadb -e 'CREATE DATABASE incoming; CREATE DATABASE replaced'
restic dump latest /stdin | $C mariadb incoming
R=
for t in $($C mariadb -Ne 'SHOW TABLES' shop0); do
  R="$R,shop0.$t TO replaced.$t,incoming.$t TO shop0.$t"
done
$C mariadb -e "RENAME TABLE ${R#,}; DROP DATABASE incoming"
"""


def save_logs(server: Server) -> Taken:
    return ours(server, "backup", "--method", "logs", *server.where)()


def copy_logs(server: Server) -> Taken:
    """The manual way: restic saves the server's log files, and skips those that are unchanged."""
    return by_hand(server, f"restic backup -q --tag logs {server.stored.folder}/data/log.0*")()


def begin(server: Server) -> None:
    """Start both repositories anew, with an empty log and a backup."""
    server.sql("RESET MASTER; CREATE DATABASE replaced; DROP DATABASE replaced")
    pipe(f"{server.dump} | restic backup -q --stdin", **server.stored.fresh(PIPE))
    hasteward("backup", *server.where, **server.stored.fresh(OURS))
    save_logs(server)


def backlog(trial: Trial, server: Server, data: str, statements: str) -> Iterator[Comparison]:
    """Every round saves the log of these statements again."""
    begin(server)
    server.sql(statements)
    ways = {}
    for name, save, repository in ((OURS, save_logs, OURS), (PEER, copy_logs, PIPE)):
        ways[name] = Way(partial(save, server), server.stored.remembered(repository))
    return trial.compare(f"log job, {data}", ways)


def saving(trial: Trial, server: Server) -> Iterator[Comparison]:
    server.fill(application(trial.random(), MARIADB, 1))
    server.sql(TABLE)
    megabytes = trial.amount(small=10, usual=1000)
    yield from backlog(trial, server, f"{megabytes:,} MB new", TRAFFIC * megabytes)
    for work, statements in (("nothing new", ""), ("1 MB new", TRAFFIC)):
        yield from trial.against(
            f"log job, {work}, after {megabytes:,} MB",
            partial(save_logs, server),
            PEER,
            partial(copy_logs, server),
            partial(server.sql, statements),
        )
    server.sql("DROP DATABASE traffic")


def recovering(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """The server has only its newest log, so the others come from the repository."""

    def save() -> None:
        server.sql("FLUSH BINARY LOGS")
        save_logs(server)
        copy_logs(server)
        server.sql(f"PURGE BINARY LOGS TO '{server.sql('SHOW MASTER STATUS').split()[0]}'")

    return recoveries(trial, server, data, by_hand=BY_HAND, home=server.stored.folder, save=save)


def small_files(trial: Trial, server: Server) -> Iterator[Comparison]:
    """A server that begins a new file every five minutes has 288 in a day."""
    random, count = trial.random(), trial.amount(small=3, usual=288)
    change = f"UPDATE shop0.{ORDERS} SET price = price + 1 WHERE id <= {{}}; FLUSH BINARY LOGS;"
    changes = "".join(change.format(random.randint(1, 20)) for _ in range(count))
    yield from backlog(trial, server, f"{count:,} small files", changes)
    listing = f"mariadb-binlog --no-defaults -v {server.stored.folder}/data/log.0* | grep -c '^### UPDATE'"
    yield from trial.against(
        f"`get changes`, {count:,} small files",
        ours(server, "get", "changes", *server.where),
        "`mariadb-binlog`",
        by_hand(server, listing),
    )
    yield from recovering(trial, server, f"{count:,} small files")


def comparisons(trial: Trial) -> Iterator[Comparison]:
    with started("host", 0, *OPTIONS) as server:
        yield from saving(trial, server)
        yield from small_files(trial, server)
        megabytes = trial.amount(small=1, usual=20)
        server.fill(application(trial.random(), MARIADB, megabytes))
        begin(server)
        server.ask(WORK)
        yield from recovering(trial, server, f"{megabytes} MB")
