"""What a prune keeps of generated histories with saved logs.

Run with a release and its own `tests/support`, this prints that release's `kept_with_logs.jsonl`. Each line
has the whole listing of a history, so the record does not depend on how today's code would generate it.
"""

from __future__ import annotations

import json
import lzma
import random
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from logged_history import LoggedServer, pruned, random_days

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags

SEEDS = 120
#: what follows the first days of a history
ENDINGS = ("alive", "open break", "job stopped", "replaced", "replaced after a break")
#: how long after the end of a history it is pruned; the last is longer than any policy keeps ended logs
DAYS_UNTIL_PRUNE = (0, 5, 45)


@dataclass(frozen=True)
class RecordedPrune:
    """A release's prune of `listing` on `day`. `kept` has the ids of all snapshots that stayed."""

    seed: int
    ending: str
    listing: list[Snapshot]
    policy: Policy
    day: float
    kept: set[str]


def recorded_prunes(release: str) -> list[RecordedPrune]:
    packed = (Path(__file__).parent / release / "kept_with_logs.jsonl.xz").read_bytes()
    prunes = []
    for line in lzma.decompress(packed).splitlines():
        history = json.loads(line)
        listing = [_read_snapshot(row) for row in history["listing"]]
        for prune in history["prunes"]:
            kept = {listing[index].id for index in prune["kept"]}
            policy = Policy(**prune["policy"])
            prunes.append(
                RecordedPrune(history["seed"], history["ending"], listing, policy, prune["day"], kept)
            )
    return prunes


def _read_snapshot(row: dict[str, Any]) -> Snapshot:
    time = datetime.fromisoformat(row["time"])
    made = datetime.fromisoformat(row["made"]) if row["made"] else None
    tags = SnapshotTags.parse(row["tags"])
    return Snapshot(row["id"], time, row["path"], tags, row["tree"], size=row["size"], made=made)


def _snapshot_row(snapshot: Snapshot) -> dict[str, Any]:
    return {
        "id": snapshot.id,
        "time": snapshot.time.isoformat(),
        "path": snapshot.path,
        "tags": snapshot.tags.pairs(),
        "tree": snapshot.tree,
        "size": snapshot.size,
        "made": snapshot.made.isoformat() if snapshot.made else None,
    }


def _play_ending(server: LoggedServer, ending: str, days: range) -> None:
    if "break" in ending:
        server.break_chain(days.start - 0.05)
    if ending == "alive":
        server.live(days)
    elif ending.startswith("replaced"):
        LoggedServer(server.listing, identity="id=b").live(days)
    else:
        for day in days:
            server.back_up(day)


def _random_policy(chance: random.Random) -> Policy:
    return Policy(
        last=chance.randint(1, 3),
        daily=chance.randrange(4),
        weekly=chance.randrange(2),
        monthly=0,
        after_loss=chance.choice([0, 3, 30]),
        logs=chance.choice([0, 1, 3, 7]),
    )


def record(seed: int) -> dict[str, Any]:
    """Generate a history, and prune it at several times, each time from its whole listing."""
    chance = random.Random(seed)  # noqa: S311  the same history for the same seed
    server = LoggedServer()
    first_days = chance.randint(3, 14)
    for _ in random_days(server, chance, first_days):
        pass
    ending = ENDINGS[seed % len(ENDINGS)]
    end = first_days + chance.choice([0, 1, 4, 10])
    _play_ending(server, ending, range(first_days, end))

    rows = [_snapshot_row(snapshot) for snapshot in server.listing]
    listing = [_read_snapshot(row) for row in rows]
    prunes = []
    for delay in DAYS_UNTIL_PRUNE:
        policy = _random_policy(chance)
        kept = {snapshot.id for snapshot in pruned(listing, policy, end + delay)}
        indexes = [index for index, snapshot in enumerate(listing) if snapshot.id in kept]
        prunes.append({"day": end + delay, "policy": asdict(policy), "kept": indexes})
    return {"seed": seed, "ending": ending, "listing": rows, "prunes": prunes}


if __name__ == "__main__":
    for seed in range(SEEDS):
        print(json.dumps(record(seed), separators=(",", ":")))
