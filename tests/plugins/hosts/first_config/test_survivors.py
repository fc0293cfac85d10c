"""What `config init` says about servers and directories that have lost a part of their data."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from own_machine import NOBODY, Machine

from hasteward_lab.repository import write_repository

from tests.engines.standalone.support.mongo_kit import PROGRAMS, connected, mongod, needs_mongo

#: `look NAME` saves the answer of `config init`, and `paste` runs the restores of the last answer
LOOK = """
look() {
  hasteward config init --backups-path "$PWD/backups" --original-is-gone --yes --output json >"$1.json" || :
  cp "$1.json" last
}
paste() { python -c "
import json
for cluster in json.load(open('last'))['data']['recovery']['clusters']:
    for command in filter(None, [cluster['restore'], *cluster['furtherRestores']]):
        print(command, '--yes')" | sh -e; }
"""
FILES = """
mkdir -p /srv/a /srv/b home/.config/hasteward
echo saved | tee /srv/a/fixed /srv/a/edited "/srv/a/line
break" /srv/b/gone >/srv/b/stays
printf '%s\\n' "backups_path = '$PWD/backups'" '[clusters.site]' 'engine = "standalone"' 'via = ""' \\
  'db_type = "files"' 'path = ["/srv/a", "/srv/b"]' '[jobs.backup]' >home/.config/hasteward/config.toml
hasteward run
echo newer | tee /srv/a/new >/srv/a/edited; touch -d '1 minute' /srv/a/edited
look edited
hasteward restore -c site --dry-run >plan
rm /srv/b/gone; echo a later upload >/srv/b/later; look deleted; paste
cat /srv/a/edited /srv/b/gone /srv/b/later >data
rm /srv/b/*; echo installed | tee /srv/b/gone >/srv/b/stays; look installed
"""
POSTGRES = """
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
pg() { $bin/psql -h /run -d "$1" -Atqc "$2"; }
$bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 pg >log
$bin/pg_ctl -D pg -l log -o "-F -k /run -h 127.0.0.1" start >log
for name in shop wiki; do $bin/createdb -h /run $name; pg $name 'CREATE TABLE "a.b" AS SELECT 1 AS n'; done
pg shop 'CREATE TABLE queue AS SELECT 1 AS n'
$bin/createdb -h /run unused; pg unused 'CREATE TABLE never_filled (n int)'
hasteward config init --backups-path "$PWD/backups"
hasteward run backup
pg shop 'TRUNCATE queue'
$bin/pg_ctl -D pg -l log restart >log; look restarted
pg shop 'INSERT INTO "a.b" VALUES (20)'
$bin/dropdb -h /run wiki; look dropped; paste
for name in shop wiki; do pg $name 'SELECT sum(n) FROM "a.b"'; pg $name 'TRUNCATE "a.b"'; done >data
look emptied
$bin/pg_ctl -D pg stop >log; look stopped
hasteward config init --backups-path "$PWD/backups" --original-is-gone --yes >said || :
"""
#: A nightly job saves the server and an hourly job the shop. Then tables are lost, and later the server.
TWO_JOBS = """
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
pg() { $bin/psql -h /run -d "$1" -Atqc "$2"; }
start() {
  $bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 $1 >log
  $bin/pg_ctl -D $1 -l log -o "-F -k /run -h 127.0.0.1" start >log
}
fill() { pg $1 "CREATE TABLE $2 AS SELECT n, md5('$2' || n) FROM generate_series(1, 500) n"; }
count() { for table in "$@"; do pg ${table%.*} "SELECT count(*) FROM ${table#*.}"; done; }
start pg
$bin/createdb -h /run shop; $bin/createdb -h /run crm
fill crm notes; for table in dropped deleted thinned renamed orders; do fill shop $table; done
hasteward config init --backups-path "$PWD/backups"
printf '[jobs.hourly]\\ncommand = "backup"\\ndatabase = ["shop"]\\n' >>home/.config/hasteward/config.toml
hasteward run backup
pg shop 'INSERT INTO dropped VALUES (501)'; sleep 1; hasteward run hourly
pg shop 'DROP TABLE dropped; DELETE FROM deleted; DELETE FROM thinned WHERE n > 9;
  ALTER TABLE renamed RENAME TO moved; INSERT INTO orders VALUES (501)'
$bin/dropdb -h /run crm
look tables; paste
count crm.notes shop.dropped shop.deleted shop.thinned shop.thinned_restored shop.orders >partial
$bin/pg_ctl -D pg stop >log; start replacement
look replaced; paste
count crm.notes shop.dropped >whole
"""
#: The server is put back to files from before the saved logs, and then writes more than it has lost.
MARIADB = """
my() { mariadb --no-defaults -S /run/mysqld.sock -u root -Ne "$1"; }
small='--innodb-log-file-size=4M --innodb-buffer-pool-size=8M'
start() {
  mariadbd --no-defaults --datadir="$PWD/$1" --socket=/run/mysqld.sock --skip-networking $small \\
    --log-bin=binlog --binlog-format=ROW >my.log 2>&1 &
  until my 'DO 1' 2>log; do kill -0 $!; sleep 0.1; done
}
stop() { my SHUTDOWN; wait; }
mariadb-install-db --no-defaults --datadir="$PWD/my" --skip-test-db --force $small \\
  --auth-root-authentication-method=normal >log
start my
my 'CREATE DATABASE wiki; CREATE TABLE wiki.pages (n int PRIMARY KEY); INSERT INTO wiki.pages VALUES (1)'
hasteward config init --backups-path "$PWD/backups"
hasteward run backup
"""
OLDER_IMAGE = """
stop; cp -a my image; start my
my 'INSERT INTO wiki.pages VALUES (2)'
hasteward run logs
stop; start my; look restarted
sleep 1; my 'DROP TABLE wiki.pages; CREATE TABLE wiki.later AS SELECT 7 AS n'; hasteward run logs
look dropped; paste; my 'SELECT count(*) FROM wiki.pages; SELECT n FROM wiki.later' >data
stop; start image
for n in 3 4 5; do my "INSERT INTO wiki.pages VALUES ($n)"; done
look older
"""
ONLY_LOGGED = """
my 'CREATE DATABASE blog; CREATE TABLE blog.posts AS SELECT 5 AS n'
hasteward run logs
my 'DROP DATABASE blog'; look dropped; paste; my 'SELECT n FROM blog.posts' >data
"""


def play(script: str, folder: Path) -> None:
    machine = Machine(folder, NOBODY, "web1")
    (folder / "srv").mkdir()
    write_repository(folder / "backups", "of the test")
    done = machine.run("sh", "-ec", LOOK + script, RESTIC_PASSWORD="of the test")
    assert done.returncode == 0, done.stdout + done.stderr


def answer(folder: Path, name: str) -> dict[str, Any]:
    (cluster,) = json.loads((folder / f"{name}.json").read_text())["data"]["recovery"]["clusters"]
    return dict(cluster)


def test_a_directory_has_survived_if_it_has_all_its_files(tmp_path: Path) -> None:
    play(FILES, tmp_path)

    edited, deleted, installed = (answer(tmp_path, name) for name in ("edited", "deleted", "installed"))
    assert (edited["state"], edited["restore"]) == ("survived", "")
    assert "/srv/a has files that are newer than the backup" in (tmp_path / "plan").read_text()
    assert (deleted["state"], deleted["backup"]) == ("doubtful", "hasteward backup -c site")
    assert "lacks /srv/b/gone" in deleted["reason"]
    assert (tmp_path / "data").read_text().split() == ["newer", "saved", "a", "later", "upload"]
    assert installed["state"] == "doubtful"


@pytest.mark.servers
@pytest.mark.timeout(200)
def test_a_server_that_has_kept_its_identifier_may_still_have_lost_data(tmp_path: Path) -> None:
    play(POSTGRES, tmp_path)

    dropped, emptied, stopped = (answer(tmp_path, name) for name in ("dropped", "emptied", "stopped"))
    assert (dropped["state"], dropped["reason"]) == (
        "doubtful",
        "it is the original, but lacks database wiki",
    )
    assert (tmp_path / "data").read_text().split() == ["21", "1"]
    assert (emptied["state"], emptied["backup"]) == ("empty", "")
    assert emptied["restore"]
    assert emptied["reaches"]
    assert stopped["state"] == "unread"
    assert stopped["restore"]
    assert stopped["backup"] == "hasteward backup -c postgresql"
    assert (
        "next: hasteward config init --from-host web1 --original-is-gone" in (tmp_path / "said").read_text()
    )
    restarted = answer(tmp_path, "restarted")
    assert restarted["state"] == "survived"
    queue, image = restarted["notes"]
    assert queue.endswith("with rows in the backup: shop.public.queue")
    assert "hasteward diff" in image


@pytest.mark.servers
@pytest.mark.timeout(300)
def test_each_loss_comes_from_the_newest_series_that_has_it_and_newer_rows_stay(tmp_path: Path) -> None:
    play(TWO_JOBS, tmp_path)

    tables = answer(tmp_path, "tables")
    assert (len(tables["furtherRestores"]), tables["isPartial"]) == (3, True)
    assert (tmp_path / "partial").read_text().split() == ["500", "501", "500", "9", "500", "501"]
    assert (tmp_path / "whole").read_text().split() == ["500", "501"]


@pytest.mark.servers
@pytest.mark.timeout(200)
def test_saved_logs_show_an_older_copy_that_has_passed_their_position(tmp_path: Path) -> None:
    play(MARIADB + OLDER_IMAGE, tmp_path)

    restarted, older = (answer(tmp_path, name) for name in ("restarted", "older"))
    assert (restarted["state"], restarted["notes"]) == ("survived", [])
    assert (tmp_path / "data").read_text().split() == ["2", "7"]
    assert (older["state"], older["reason"]) == ("doubtful", "it is the original, but may lack saved changes")


@pytest.mark.servers
@pytest.mark.timeout(200)
def test_a_lost_database_that_only_the_saved_logs_have_comes_back(tmp_path: Path) -> None:
    play(MARIADB + ONLY_LOGGED, tmp_path)

    assert answer(tmp_path, "dropped")["reason"] == "it is the original, but lacks database blog"
    assert (tmp_path / "data").read_text() == "5\n"


@needs_mongo
@pytest.mark.servers
@pytest.mark.timeout(200)
def test_mongodb_is_known_by_its_collections(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RESTIC_PASSWORD", "of the test")
    monkeypatch.setenv("PATH", str(PROGRAMS), prepend=":")
    repository = str(write_repository(tmp_path / "backups", "of the test"))
    config = ("--config", str(tmp_path / "config.toml"))

    def hasteward(*words: str) -> str:
        argv = [sys.executable, "-m", "hasteward", *words, *config]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def look() -> tuple[str, str]:
        init = ("config", "init", "--backups-path", repository, "--original-is-gone", "--yes")
        (cluster,) = json.loads(hasteward(*init, "--output", "json"))["data"]["recovery"]["clusters"]
        return cluster["state"], cluster["reason"]

    with mongod(tmp_path) as port, connected(port) as client:
        table = f'engine = "standalone"\nvia = ""\ndb_type = "mongo"\ndb_port = {port}\n'
        (tmp_path / "config.toml").write_text(f'backups_path = "{repository}"\n[clusters.shop]\n{table}')
        for collection in (client.shop.orders, client.shop.items):
            collection.insert_one({"n": 1})
        client.shop.orders.insert_many({"n": n} for n in range(2, 200))
        hasteward("backup", "-c", "shop")

        assert look()[0] == "survived"
        assert "the target is the original server" in hasteward("restore", "-c", "shop", "--dry-run")
        client.shop.orders.delete_many({"n": {"$gt": 9}})
        assert look() == ("doubtful", "it is the original, but lacks most of collection shop.orders")
        client.shop.orders.insert_many({"n": n} for n in range(10, 200))
        client.shop.items.drop()
        assert look() == ("doubtful", "it is the original, but lacks collection shop.items")
        client.shop.orders.delete_many({})
        assert look()[0] == "empty"
        for collection in (client.shop.items, client.shop.fresh):
            collection.insert_one({"n": 2})
        client.shop.fresh.rename("orders", dropTarget=True)
        assert look() == ("doubtful", "it has data, but is not known to be the original")
