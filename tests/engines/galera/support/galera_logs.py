# ruff: noqa: S608 - statements of a test
"""A Galera lab with binary logs, a namespace for scratch pods, and a writer that counts."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import config, hand

from tests.engines.galera.support.galera_site import Site

DRILLS = "hasteward-drills"
SCRATCH = ("--scratch-namespace", DRILLS)
REQUIRED = "log_bin\nlog_slave_updates=ON\n"
#: what the manual advised up to release 0.2.2
ONE_DOMAIN = REQUIRED + "wsrep_gtid_mode=ON\nsync_binlog=1\nbinlog_expire_logs_seconds=259200\n"
ADVISED = ONE_DOMAIN + "gtid_domain_id=1\nloose_slave_connections_needed_for_purge=0\n"
LEDGER = (
    "CREATE DATABASE ledger; CREATE SEQUENCE ledger.tickets INCREMENT BY 0 CACHE 50;"
    "CREATE SEQUENCE ledger.serials INCREMENT BY 0 CACHE 50;"
    "CREATE TABLE ledger.l (id INT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE,"
    " serial INT UNIQUE DEFAULT NEXTVAL(ledger.serials), ticket INT UNIQUE)"
)
_RBAC = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{DRILLS}"
#: Nothing links `ticket` to its sequence, so only the sequence's own state prevents a duplicate.
_INSERT = "INSERT INTO ledger.l (n, ticket) VALUES ({}, NEXTVAL(ledger.tickets));"
_TICKETS = "SELECT MAX(ticket) FROM copy.l; SELECT NEXTVAL(copy.tickets)"
_BATCH = 20


def allow_scratch_pods(lab: Lab) -> None:
    """Apply deploy/verify, and bind its role to the account that restores."""
    role = yaml.safe_load((Path(__file__).parents[4] / "deploy/verify/role.yaml").read_text())
    name = role["metadata"]["name"]
    binding = {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": "hasteward-repair", "namespace": "db"}],
    }
    lab.client.call("POST", "/api/v1/namespaces", {"metadata": {"name": DRILLS}})
    lab.client.call("POST", f"{_RBAC}/roles", role)
    lab.client.call("POST", f"{_RBAC}/rolebindings", binding)


class LoggedSite(Site):
    """See the module. `count` is the last number whose commit the writer has seen."""

    count = 0

    def back_up(self, member: str) -> None:
        """Back up until the least loaded member is this one. It is preferred while none lags."""
        self.lab.wait(lambda: self.hasteward("backup")["data"]["member"] == member, 600)

    def save_logs(self, *flags: str, status: int = 0) -> dict[str, Any]:
        return self.hasteward("backup", "--method", "logs", *flags, status=status, role="backup")

    def recover(self, *flags: str, status: int = 0) -> dict[str, Any]:
        return self.hasteward("restore", *SCRATCH, "--yes", *flags, status=status)

    def write(self, *pods: str) -> None:
        """Commit the next numbers one by one, a batch on each of the pods."""
        for pod in pods:
            numbers = range(self.count + 1, self.count + 1 + _BATCH)
            inserts = "".join(_INSERT.format(number) for number in numbers)
            self.sql(pod, f"SET wsrep_sync_wait = 15; {inserts}")
            self.count += _BATCH

    @contextmanager
    def writing(self, pods: Sequence[str] = ("db-0", "db-1")) -> Iterator[None]:
        stop = threading.Event()

        def count() -> None:
            for pod in itertools.takewhile(lambda _: not stop.is_set(), itertools.cycle(pods)):
                self.write(pod)

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(count)
            try:
                yield
            finally:
                stop.set()
        writer.result()

    def last_number(self, schema: str = "ledger", pod: str = "db-0") -> int:
        """Return how far the ledger counts, which must be without a hole."""
        query = f"SET wsrep_sync_wait = 15; SELECT COUNT(*), MAX(n) FROM {schema}.l"
        rows, last = map(int, self.sql(pod, query).split())
        assert rows == last
        return last

    def recovered_number(self, *moment: str) -> int:
        """Restore a copy of the ledger as it was at that moment, and return how far it counts."""
        self.recover(*moment, "--database", "ledger", "--as", "copy")
        number = self.last_number("copy")
        last_ticket, next_ticket = self.sql("db-0", _TICKETS).split()
        assert int(next_ticket) > int(last_ticket)
        self.sql("db-0", "DROP DATABASE copy")
        return number

    def scratch_pods(self) -> list[str]:
        listing = self.lab.client.call("GET", f"/api/v1/namespaces/{DRILLS}/pods")
        return [pod["metadata"]["name"] for pod in listing["items"]]


@contextmanager
def logged_site(folder: Path, settings: str = ADVISED) -> Iterator[LoggedSite]:
    """An empty cluster with these lines in ``spec.myCnf``."""
    with hand.well(spec={"myCnf": config.MY_CNF + settings}) as lab:
        allow_scratch_pods(lab)
        yield LoggedSite(lab, folder, patience=400)
