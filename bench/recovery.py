"""`restore --at` against the same steps by hand: what the comparisons for PostgreSQL and MariaDB share.

By hand, a scratch server without fsync is recovered, its database is dumped into restic, loaded from there
beside the live one, and renamed.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path

from measure import Taken, pipe
from round_trip import PIPE, Server, ours
from shapes import ORDERS, TOTAL
from trial import OURS, Comparison, Trial, Way

#: what has happened since the backup
WORK = f"UPDATE {ORDERS} SET price = price + 1 WHERE id % 10 = 0"
ACCIDENT = f"DELETE FROM {ORDERS} WHERE id <= 100"


def recoveries(
    trial: Trial, server: Server, data: str, *, by_hand: str, home: Path, save: Callable[[], object]
) -> Iterator[Comparison]:
    """Recover the present moment in both ways. `save` saves the logs, and `by_hand` is a script.

    The repositories are put back before each run, so that none finds its dump there already.
    """
    total = server.ask(TOTAL)
    time.sleep(2)
    moment = f"{datetime.now(UTC):%F %T}"
    time.sleep(1)
    server.ask(ACCIDENT)
    save()

    def with_hasteward() -> Taken:
        taken = ours(server, *server.restore_arguments("--at", f"{moment} UTC"))()
        ours(server, "discard", *server.where, "--yes")()
        return checked(taken)

    def with_script() -> Taken:
        taken = pipe(by_hand, C=server.client, H=str(home), AT=moment, **server.stored.at(PIPE))
        server.ask("DROP DATABASE replaced")
        return checked(taken)

    def checked(taken: Taken) -> Taken:
        assert server.ask(TOTAL) == total
        server.ask(ACCIDENT)
        return taken

    ways = {
        OURS: Way(with_hasteward, server.stored.remembered(OURS)),
        "by hand": Way(with_script, server.stored.remembered(PIPE)),
    }
    return trial.compare(f"`restore --at`, {data}", ways)
