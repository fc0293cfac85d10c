"""Today's code reads the saved logs, branches and losses that releases have stored for a real MariaDB.

`mariadb.tar.xz` has the disks of a host at these points of `mariadb_histories`, with that release's answers:

- `pieces`: one chain of saved logs, over two backups and two binlog files.
- `reset`: ``RESET MASTER`` has broken that chain, and a second one has begun.
- `lost-server`: the server was lost. The log job has found an empty one, and has recorded a break.
- `replaced-server`: the new server was restored, and has a chain of its own.
- `open-fork`: the old primary was backed up after a failover. In `accepted-fork`, its branch was given up.
- `open-gap`: a table was emptied, and the backup before is pinned. In `closed-gap`, the table is back.
- `accepted-gap`: the table was dropped later, and that gap was accepted.

Since 4a3ececa, there are also:

- `healed-break`: the log job has recorded a break, and its next run has found the log whole again.
- `float-and-myisam`: the dump has rounded FLOAT values, and a MyISAM table is a gap. In `accepted-myisam`,
  that gap was accepted.
- `queue-and-move`: the manifests have learnt that a table is a queue, and another table was renamed.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from tests.compatibility.mariadb_host import LISTINGS, STRICTEST, MariadbHost
from tests.compatibility.released_files import unpack

pytestmark = [pytest.mark.servers, pytest.mark.no_cover]

HISTORIES = (
    "pieces",
    "reset",
    "lost-server",
    "replaced-server",
    "open-fork",
    "accepted-fork",
    "open-gap",
    "closed-gap",
    "accepted-gap",
)
LATER_HISTORIES = ("healed-break", "float-and-myisam", "queue-and-move", "accepted-myisam")
#: as ``RELEASE/HISTORY``
ALL_HISTORIES = (
    *(f"9a6f843c/{name}" for name in HISTORIES),
    *(f"4a3ececa/{name}" for name in (*HISTORIES, *LATER_HISTORIES)),
)
#: other histories or tests restore much the same
_RARELY_RESTORED = ("pieces", "closed-gap", "accepted-gap", "queue-and-move")
#: The outcomes that have changed, by history and options. The release took the newest backup without regard
#: to its branch, even if that branch was given up, and left out the saved logs of the other branch.
CORRECTED = {
    ("9a6f843c/open-fork", "--at latest"): (["snapshot.forked"], ""),
    ("9a6f843c/accepted-fork", "--at latest"): ([], "1,2,3,4"),
}


class UpgradedHost(MariadbHost):
    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.released = json.loads((folder / "answers.json").read_text())
        #: when the release has answered; alerts and retention depend on the time
        self.upgrade_time = datetime.fromisoformat(self.released["time"])


@pytest.fixture
def host(history: str, tmp_path: Path) -> UpgradedHost:
    release, _, name = history.partition("/")
    unpack(release, "mariadb.tar.xz", tmp_path)
    return UpgradedHost(tmp_path / name)


def histories(*, long: Callable[[str], bool]) -> pytest.MarkDecorator:
    """Run a test for every history, and mark it as `long` for some."""
    cases = [pytest.param(name, marks=[pytest.mark.long] if long(name) else []) for name in ALL_HISTORIES]
    return pytest.mark.parametrize("history", cases)


def is_repeated(history: str) -> bool:
    """Return whether a history is also recorded for an earlier release, or differs little from another."""
    release, _, name = history.partition("/")
    return release == "4a3ececa" and name in {*HISTORIES, "accepted-myisam"}


def alerts(answer: Any) -> set[str]:
    """Return all that an answer of ``get backups`` or ``get status`` calls a person's attention to."""
    data = answer["data"]
    coded = [*answer["errors"], *answer["warnings"], *data.get("reasons", ())]
    found = {entry["code"] for entry in coded}
    found |= {f"gap {gap}" for gap in data.get("openGaps", ())}
    found |= {
        f"break of the logs since {chain['since']}" for chain in data.get("logs", ()) if chain["broken"]
    }
    if answer["exitCode"]:
        found.add(f"exit status {answer['exitCode']}")
    return found


def backups(answer: Any) -> list[dict[str, Any]]:
    """Return the listed backups, without the texts that may be reworded."""
    rows = []
    for backup in answer["data"]["backups"]:
        row = {name: backup[name] for name in ("id", "time", "proven", "damaged", "identity", "branch")}
        row["gaps"] = [
            (gap["id"], gap["code"], gap["accepted"], gap["lastWithout"]) for gap in backup["gaps"]
        ]
        rows.append(row)
    return rows


@histories(long=is_repeated)
def test_the_backups_and_their_gaps_are_listed_and_no_alert_is_new(host: UpgradedHost) -> None:
    today = {name: host.answer(*command, at=host.upgrade_time) for name, command in LISTINGS.items()}

    for name, answer in today.items():
        # No server runs here, which the releases did not report.
        stopped = {"server.down", "exit status 20"} if name == "status" else set()
        assert alerts(answer) - alerts(host.released[name]) - stopped == set(), name
    assert backups(today["backups"]) == backups(host.released["backups"])
    assert today["backups"]["data"]["openGaps"] == host.released["backups"]["data"]["openGaps"]


@histories(long=is_repeated)
def test_a_prune_removes_no_snapshot_that_the_release_keeps(host: UpgradedHost) -> None:
    before = host.snapshot_ids()

    prune = host.answer("prune", *STRICTEST, "--yes", at=host.upgrade_time)

    assert prune["exitCode"] == 0, prune["errors"]
    kept_by_release = set(host.released["kept"]).intersection(before)
    assert kept_by_release - set(host.snapshot_ids()) == set()


@histories(long=lambda name: is_repeated(name) or name.endswith(_RARELY_RESTORED))
def test_a_new_server_gets_the_rows_that_the_release_restores(host: UpgradedHost, history: str) -> None:
    for restore in host.released["restores"]:
        options = restore["options"]
        outcome = host.restore_into_new_server(*options)
        if corrected := CORRECTED.get((history, " ".join(options))):
            order_ids = outcome["rows"].get("orders", "").partition("\t")[0]
            assert (outcome["errors"], order_ids) == corrected
        elif "floats" in restore["outcome"]["rows"]:
            # The release has restored its rounded values with status 0.
            assert outcome == restore["outcome"] | {"status": 5, "errors": ["restore.values_rounded"]}
        else:
            assert outcome == restore["outcome"], options


@pytest.mark.parametrize("history", ["4a3ececa/queue-and-move"])
def test_the_next_backups_are_compared_with_those_that_know_a_queue_and_a_move(host: UpgradedHost) -> None:
    with host.server(server_id=99):
        assert host.answer("restore", "-c", "shop", "--at", "latest", "--yes")["exitCode"] == 0
        unchanged = host.answer("backup", "-c", "shop")
        host.sql("TRUNCATE shop.mail")
        emptied = host.answer("backup", "-c", "shop")

    assert (unchanged["exitCode"], unchanged["data"]["gaps"]) == (0, [])
    (gap,) = emptied["data"]["gaps"]
    assert (emptied["exitCode"], gap["lastWithout"]) == (5, unchanged["data"]["snapshot"])
