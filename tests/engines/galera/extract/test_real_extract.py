"""The captured files of a real Galera server become a dump. A local folder stands in for the scratch pod."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
from local_servers import mariadb_11_8

from hasteward import PODS, PodRef, RunFailed, Warned
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.pipelines.extract.run import extract
from hasteward.pipelines.snapshots.dump_choice import choose_dump
from hasteward.testing import load_engine
from hasteward_galera.capture.datadir import StoppedMember, save_datadir
from hasteward_galera.plugin import plugin
from hasteward_galera.resources import DATA, pod_of
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.galera.support.galera_kit import CLUSTER
from tests.engines.galera.support.galera_real import Node, Steward, as_this_user

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

ENGINE = load_engine(plugin)
SHOP = """
CREATE DATABASE Shop; CREATE TABLE Shop.Item (n INT PRIMARY KEY, word TEXT);
INSERT INTO Shop.Item VALUES (1, 'committed');
"""
only_11_8 = pytest.mark.parametrize("member", ["11.8"], indirect=True)
both_versions = pytest.mark.parametrize("member", ["installed", "11.8"], indirect=True)


@dataclass(kw_only=True)
class Member(Steward):
    """A cluster of one, and the folder of its scratch pod."""

    scratch: Path

    def kubernetes(self) -> FakeKubernetes:
        api = super().kubernetes()
        labels = {"app.kubernetes.io/instance": "db", "app.kubernetes.io/name": "mariadb"}
        api.objects[PODS.title, "db", "db-0"]["metadata"]["labels"] = labels
        api.program = self.program
        return api

    def program(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if "-scratch-" not in pod.name:
            return self.node.program(pod, argv, stdin)
        words = [word.replace("/scratch", str(self.scratch)) for word in argv]
        environment = {"HOME": str(self.scratch), "PATH": as_this_user(self.scratch)}
        done = subprocess.run(words, input=stdin, capture_output=True, check=False, env=environment)
        return Result(done.stdout, done.stderr, done.returncode)

    def start(self, *options: str) -> None:
        self.node.options = options
        self.node.make()
        self.node.start()
        self.node.sql(SHOP)

    def capture(self) -> None:
        """Kill the server and save its files."""
        self.node.kill()
        context = self.context()
        escrow = Escrow(ENGINE, context, CLUSTER, self.repository, identity={})
        save_datadir(
            context, escrow, StoppedMember("db-0", 0, pod_of(CLUSTER, "db-0"), DATA, "mariadb"), lambda: None
        )

    def extract(self) -> str:
        """Return the dump of the capture."""
        files = choose_dump(ENGINE, self.repository, "latest", ENGINE.layout({}), cluster=CLUSTER, instance=0)
        dump = extract(ENGINE, self.context(), CLUSTER, self.repository, files)
        assert dump is not None
        return self.repository.files[dump.snapshot.id].decode()

    def warnings(self) -> list[str]:
        return [event.code for event in self.reporter.events if isinstance(event, Warned)]


@pytest.fixture
def member(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    member = Member(Node(tmp_path_factory.mktemp("n")), scratch=tmp_path_factory.mktemp("s"))
    with mariadb_11_8() if getattr(request, "param", "") == "11.8" else nullcontext():
        yield member
    with suppress(FileNotFoundError, ProcessLookupError):
        os.kill(int((member.scratch / "pid").read_text()), signal.SIGKILL)
    member.node.kill()


def test_crashed_files_are_dumped_as_they_were_without_password_or_configuration(member: Member) -> None:
    member.start("--innodb-page-size=8k", "--innodb-undo-tablespaces=2")
    password_hash = member.node.sql(
        "CREATE EVENT Shop.wipe ON SCHEDULE EVERY 1 SECOND DO DELETE FROM Shop.Item;"
        "ALTER USER root@localhost IDENTIFIED BY 'forgotten'; SELECT PASSWORD('forgotten')"
    )
    (member.node.data / ".sst").mkdir()
    member.capture()

    dump = member.extract()

    assert "(1,'committed')" in dump
    assert "`wipe`" in dump
    assert password_hash.strip() in dump
    assert "hasteward.recovery" not in dump
    assert ".sst" not in dump
    assert member.warnings() == ["extract.settings"]


@pytest.mark.parametrize(
    ("file", "message"),
    [
        ("Shop/Item.ibd", "cannot read these tables of db-0: Shop.Item"),
        pytest.param("ibdata1", "ibdata1 is missing", marks=pytest.mark.long),
        pytest.param("ib_logfile0", "cannot be recovered: .*ib_logfile0", marks=pytest.mark.long),
    ],
)
def test_incomplete_files_give_no_dump(member: Member, file: str, message: str) -> None:
    member.start()
    member.node.stop()
    (member.node.data / file).unlink()
    member.capture()
    before = list(member.repository.listed)

    with pytest.raises(RunFailed, match=message) as raised:
        member.extract()

    assert "--raw" in raised.value.hint
    assert member.repository.listed == before


@pytest.mark.long
@only_11_8
def test_the_settings_of_a_running_member_are_used(member: Member) -> None:
    member.start("--lower-case-table-names=1", "--aria-block-size=16384", "--plugin-load-add=ha_archive")
    member.node.sql(
        "INSTALL SONAME 'simple_password_check'; CREATE VIEW SHOP.Words AS SELECT ITEM.word FROM SHOP.ITEM;"
        "CREATE TABLE shop.old ENGINE=ARCHIVE SELECT 'archived' AS word; FLUSH TABLES"
    )
    member.capture()
    (member.node.data / "grastate.dat").unlink()
    member.node.start()

    dump = member.extract()

    assert "(1,'committed')" in dump
    assert "('archived')" in dump
    assert "`words`" in dump
    assert member.warnings() == []


@pytest.mark.long
@both_versions
def test_a_commit_that_a_crash_interrupted_is_in_the_dump(member: Member) -> None:
    member.start("--log-bin=binlog")
    node = member.node
    # the next commit waits between its two phases
    node.sql("SET GLOBAL binlog_commit_wait_count = 2, GLOBAL binlog_commit_wait_usec = 50000000")
    with ThreadPoolExecutor() as pool:
        insert = pool.submit(node.sql, "INSERT INTO Shop.Item VALUES (2, 'interrupted')")
        while "PREPARED" not in node.sql("SHOW ENGINE INNODB STATUS"):
            assert not insert.done()
            time.sleep(0.1)
        node.sql("SET wsrep_on = OFF; FLUSH LOCAL ENGINE LOGS")
        member.capture()

    dump = member.extract()

    assert insert.exception() is not None
    assert "(2,'interrupted')" in dump
    assert "(1,'committed')" in dump


@pytest.mark.long
@only_11_8
@pytest.mark.parametrize("is_crashed", [False, True])
@pytest.mark.parametrize("option", ["--innodb-encrypt-log=ON", "--innodb-encrypt-tables=ON"])
def test_encrypted_files_are_named_as_the_cause(member: Member, option: str, is_crashed: bool) -> None:
    keys = member.node.folder / "keys"
    keys.write_text(f"1;{'ab' * 32}\n")
    member.start("--plugin-load-add=file_key_management", f"--file-key-management-filename={keys}", option)
    if not is_crashed:
        member.node.stop()
    member.capture()

    with pytest.raises(RunFailed) as raised:
        member.extract()

    assert raised.value.code == "extract.encrypted"
