# ruff: noqa: S608 - statements of a test
"""Three real Galera members in the lab with the shop schema, and hasteward set up for them."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hasteward.cli.render.hints import hint_lines
from hasteward_lab import conformance
from hasteward_lab.conformance import Hasteward
from hasteward_lab.conformance.commandline import cheap_repository
from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.conformance.picture import nothing_of_ours
from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.scenarios import run
from hasteward_lab.scenarios.model import Scenario
from hasteward_lab.state import LabError

MEMBERS = ("db-0", "db-1", "db-2")
SHOP = (
    "CREATE DATABASE shop CHARACTER SET utf8mb4;"
    "CREATE TABLE shop.item (n INT PRIMARY KEY AUTO_INCREMENT, word VARCHAR(40));"
    "CREATE TABLE shop.log (n INT PRIMARY KEY);"
    "CREATE TABLE shop.price (n INT PRIMARY KEY, amount INT) WITH SYSTEM VERSIONING;"
    "CREATE SEQUENCE shop.ticket INCREMENT BY 0; DO NEXTVAL(shop.ticket);"
    "CREATE TRIGGER shop.noted AFTER INSERT ON shop.item FOR EACH ROW INSERT INTO shop.log VALUES (NEW.n);"
    "CREATE VIEW shop.v AS SELECT COUNT(*) AS c FROM shop.item;"
    "CREATE PROCEDURE shop.p() SELECT 1;"
    "INSERT INTO shop.item (word) VALUES ('a'), ('\N{HOT BEVERAGE}'); INSERT INTO shop.price VALUES (1, 2);"
    "CREATE DATABASE other; CREATE TABLE other.t (n INT PRIMARY KEY); INSERT INTO other.t VALUES (7);"
    "CREATE USER clerk@'%' IDENTIFIED BY 'open'; GRANT SELECT ON shop.* TO clerk@'%';"
)
#: By checksum, except for the system-versioned table: its checksum covers timestamps that a restore renews.
_CONTENT = (
    "CHECKSUM TABLE shop.item, shop.log, other.t; SELECT * FROM shop.price; SHOW CREATE SEQUENCE shop.ticket;"
    "SELECT * FROM shop.v; SHOW CREATE PROCEDURE shop.p; SHOW GRANTS FOR clerk"
)


LOGIN = ["mariadb", "-uclerk", "-popen", "-h127.0.0.1", "-NBe", "SELECT c FROM shop.v"]
BOOTSTRAP = "/etc/mysql/mariadb.conf.d/1-bootstrap.cnf"


class Site(conformance.Site):
    """A Galera lab; given a folder, also a hasteward command line for it."""

    engine = "galera"
    where = ("-e", "galera", "-c", "db", "-n", "db")
    part = ("--database", "shop", "--database", "other")
    # one RENAME per schema
    one_act = False
    writes_to = "db-1"

    def __init__(self, lab: Lab, folder: Path | None = None, patience: float = 200) -> None:
        super().__init__(lab)
        self.tool = Hasteward.on(lab, folder, context=self.context) if folder else None
        if self.tool:
            self.tool.patience = patience

    def sql(self, pod: str, text: str) -> str:
        script = "MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -uroot -NB --default-character-set=utf8mb4"
        done = self.lab.exec(pod, ["sh", "-c", script], text.encode())
        if done.returncode:
            raise LabError(done.stderr.decode(errors="replace"))
        return done.stdout.decode()

    def hasteward(
        self, *words: str, status: int = 0, role: str = "repair", cluster: str = "db"
    ) -> dict[str, Any]:
        """Run a command with the rights of one of the service accounts that are shipped."""
        assert self.tool is not None
        whom = () if words[0] == "init" else ("-e", "galera", "-c", cluster, "-n", "db")
        return self.tool.answer(*words, *whom, status=status, HASTEWARD_CONTEXT=role)

    def fill(self) -> None:
        self.sql("db-0", SHOP + "CREATE DATABASE ledger; CREATE TABLE ledger.l (n INT PRIMARY KEY)")

    def held(self, pod: str) -> str:
        """The content of every table, and the definitions of a view, a routine, a sequence and an account."""
        return self.sql(pod, _CONTENT)

    def content(self) -> Mapping[str, Any]:
        return {pod: (self.held(pod), self.lab.exec(pod, LOGIN).stdout.decode()) for pod in MEMBERS}

    def damage(self) -> None:
        self.sql("db-2", "DELETE FROM shop.item WHERE n > 1; DELETE FROM shop.log; UPDATE other.t SET n = 9")

    def commit(self, number: int) -> None:
        self.sql(self.writes_to, f"INSERT INTO ledger.l VALUES ({number})")

    def committed(self) -> Mapping[str, frozenset[int]]:
        found = {pod: self.sql(pod, "SELECT n FROM ledger.l") for pod in MEMBERS}
        return {pod: frozenset(map(int, said.split())) for pod, said in found.items()}

    def settle(self) -> None:
        hand.healthy(self.lab, 120)
        # Wait until each member has applied all write-sets.
        for pod in MEMBERS:
            self.sql(pod, "SET SESSION wsrep_sync_wait = 1; SELECT COUNT(*) FROM ledger.l")

    def is_well(self, ledger: Ledger) -> None:
        """Assert that all members agree and have every commit, and that nothing of a repair is left."""
        self.settle()
        assert len(set(self.content().values())) == 1
        assert ledger.lost() == {}
        nothing_of_ours(self.lab)
        files = {path.rpartition("/")[2] for path in self.lab.chaos.digests()}
        assert not files & {"1-bootstrap.cnf", "9-donor.cnf"}

    def declared(self) -> object:
        """The user-owned parts of the MariaDB, without the primary, which the operator changes."""
        body = self.lab.cluster_object()
        del body["spec"]["galera"]["primary"]
        # False may be a default
        spec = {name: value for name, value in body["spec"].items() if value is not False}
        return spec, body["metadata"].get("annotations") or {}

    def pods(self) -> dict[str, str]:
        """The UID of each member's pod."""
        found = (row["metadata"] for row in self.lab.get("pods"))
        return {one["name"]: one["uid"] for one in found if one["name"] in MEMBERS}

    def lead(self, pod: str) -> None:
        """Switch the primary by editing the spec."""
        wanted = {"spec": {"galera": {"primary": {"podIndex": int(pod[-1])}}}}
        self.lab.client.call("PATCH", self.lab.cluster_path, wanted)
        self.lab.wait(lambda: self.lab.primary == pod, 60)

    def found_a_cluster(self, pod: str) -> None:
        """Recreate a member with a stale 1-bootstrap.cnf, so that it bootstraps a second, empty cluster."""
        self.lab.chaos.put(pod, BOOTSTRAP, '[galera]\nwsrep_new_cluster="ON"\n')
        self.lab.chaos.lose_pvc(pod)
        self.lab.wait(lambda: hand.told(self.lab, pod) == "Synced 1", 120)

    @contextmanager
    def apart(self, pod: str) -> Iterator[None]:
        """Split a member off as its own cluster; rejoin it afterwards unless a repair already has."""
        self.found_a_cluster(pod)
        yield
        if hand.told(self.lab, pod) == "Synced 1":
            self.lab.exec(pod, ["rm", "-f", BOOTSTRAP])
            self.lab.chaos.lose_pvc(pod)

    def tidy(self) -> None:
        names = "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME LIKE 'hasteward%'"
        for name in self.sql("db-0", names).split():
            self.sql("db-0", f"DROP DATABASE `{name}`")


@contextmanager
def broken(scenario: Scenario, folder: Path) -> Iterator[Site]:
    """A lab of its own in the state of a scenario, and an empty repository."""
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        site = Site(lab, folder, patience=400)
        assert site.tool is not None
        cheap_repository(site.tool.repository)
        site.fill()
        run.reach(lab, scenario)
        with site.tool:
            yield site


@contextmanager
def member_down(site: Site) -> Iterator[Site]:
    """A stopped member, with the operator down."""
    site.lab.operator_down()
    site.lab.stop("db-2")
    try:
        yield site
    finally:
        site.lab.start("db-2")
        site.lab.operator_up()


def old_password(lab: Lab) -> None:
    """Give root the password of the Secret again, through the socket."""
    change = "ALTER USER root@'%' IDENTIFIED BY '$MARIADB_ROOT_PASSWORD'"
    lab.exec("db-0", ["sh", "-c", f'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot -e "{change}"'])


def await_applied(lab: Lab) -> None:
    """Wait until no member has write-sets left to apply."""
    lab.wait(lambda: all(hand.wsrep(lab, pod)["local_recv_queue"] == "0" for pod in MEMBERS), 400)


def run_remedy(lab: Lab, remedy: str) -> None:
    """Run the `kubectl exec` commands of a remedy, with the arguments that a shell makes of them."""
    commands = [text for label, text in hint_lines(remedy) if label == "next"]
    assert commands, remedy
    for command in commands:
        words = subprocess.check_output(["sh", "-c", f"printf '%s\\0' {command}"], text=True).split("\0")[:-1]
        done = lab.exec(words[2], words[words.index("--") + 1 :])
        assert done.returncode == 0, done.stderr
