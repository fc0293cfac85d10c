"""Today's code reads the saved logs, branches and losses that 9a6f843c has stored for a real MariaDB.

`mariadb.tar.xz` has the disks of a host at these points of `mariadb_histories`, with that release's answers:

- `pieces`: one chain of saved logs, over two backups and two binlog files.
- `reset`: ``RESET MASTER`` has broken that chain, and a second one has begun.
- `lost-server`: the server was lost. The log job has found an empty one, and has recorded a break.
- `replaced-server`: the new server was restored, and has a chain of its own.
- `open-fork`: the old primary was backed up after a failover. In `accepted-fork`, its branch was given up.
- `open-gap`: a table was emptied, and the backup before is pinned. In `closed-gap`, the table is back.
- `accepted-gap`: the table was dropped later, and that gap was accepted.
"""

from __future__ import annotations

import json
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
#: The outcomes that have changed, by history and options. The release took the newest backup without regard
#: to its branch, even if that branch was given up, and left out the saved logs of the other branch.
CORRECTED = {
    ("open-fork", "--at latest"): (["snapshot.forked"], ""),
    ("accepted-fork", "--at latest"): ([], "1,2,3,4"),
}


class UpgradedHost(MariadbHost):
    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.released = json.loads((folder / "answers.json").read_text())
        #: when the release has answered; alerts and retention depend on the time
        self.upgrade_time = datetime.fromisoformat(self.released["time"])


@pytest.fixture
def host(history: str, tmp_path: Path) -> UpgradedHost:
    unpack("9a6f843c", "mariadb.tar.xz", tmp_path)
    return UpgradedHost(tmp_path / history)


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


@pytest.mark.parametrize("history", HISTORIES)
def test_the_backups_and_their_gaps_are_listed_and_no_alert_is_new(host: UpgradedHost) -> None:
    today = {name: host.answer(*command, at=host.upgrade_time) for name, command in LISTINGS.items()}

    for name, answer in today.items():
        assert alerts(answer) - alerts(host.released[name]) == set(), name
    assert backups(today["backups"]) == backups(host.released["backups"])
    assert today["backups"]["data"]["openGaps"] == host.released["backups"]["data"]["openGaps"]


@pytest.mark.parametrize("history", HISTORIES)
def test_a_prune_removes_no_snapshot_that_the_release_keeps(host: UpgradedHost) -> None:
    before = host.snapshot_ids()

    prune = host.answer("prune", *STRICTEST, "--yes", at=host.upgrade_time)

    assert prune["exitCode"] == 0, prune["errors"]
    kept_by_release = set(host.released["kept"]).intersection(before)
    assert kept_by_release - set(host.snapshot_ids()) == set()


@pytest.mark.parametrize(
    "history",
    [
        pytest.param("pieces", marks=pytest.mark.long),
        "reset",
        "lost-server",
        "replaced-server",
        "open-fork",
        "accepted-fork",
        "open-gap",
        pytest.param("closed-gap", marks=pytest.mark.long),
        pytest.param("accepted-gap", marks=pytest.mark.long),
    ],
)
def test_a_new_server_gets_the_rows_that_the_release_restores(host: UpgradedHost, history: str) -> None:
    for restore in host.released["restores"]:
        options = restore["options"]
        outcome = host.restore_into_new_server(*options)
        if corrected := CORRECTED.get((history, " ".join(options))):
            order_ids = outcome["rows"].get("orders", "").partition("\t")[0]
            assert (outcome["errors"], order_ids) == corrected
        else:
            assert outcome == restore["outcome"], options
