"""Copy snapshots from one repository to another."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace

from hasteward.adapters.restic.locks import run_locking
from hasteward.adapters.restic.pair import reading_from
from hasteward.adapters.restic.process import Launcher

#: the kernel limits the arguments to 2 MiB
_IDS_AT_ONCE = 20_000
_BEGUN = re.compile(rb"^snapshot ([0-9a-f]{8}) of ", re.MULTILINE)
_SHARE = re.compile(rb"([0-9.]+)%  *\d+ / \d+ packs")


def copy(source: Launcher, target: Launcher, sizes: Mapping[str, int], tell: Callable[[int], None]) -> None:
    """Copy the snapshots with these full ids and sizes, in this order. `tell` receives the copied bytes.

    A snapshot appears in the target only when it is complete. After a killed run, data that restic had
    already added to the index, which it writes every 10 minutes, is not copied again.
    """
    pair = reading_from(target, source)
    ids, before = list(sizes), 0
    for start in range(0, len(ids), _IDS_AT_ONCE):
        some = {one: sizes[one] for one in ids[start : start + _IDS_AT_ONCE]}
        listening = replace(pair, listen=_progress(some, before, tell))
        # --no-lock applies only to the source; the target is locked
        run_locking(listening, ["copy", "--no-lock", *some], doing="copying snapshots")
        before += sum(some.values())


def _progress(sizes: Mapping[str, int], before: int, tell: Callable[[int], None]) -> Callable[[bytes], None]:
    """Parse restic's output: it reports the start of each snapshot, and then its progress."""
    short = {one[:8].encode(): size for one, size in sizes.items()}

    def listen(printed: bytes) -> None:
        begun = list(_BEGUN.finditer(printed))
        if not begun:
            return
        *earlier, last = (short.get(one[1], 0) for one in begun)
        shares = _SHARE.findall(printed, begun[-1].end())
        tell(before + sum(earlier) + int(last * float(shares[-1]) / 100 if shares else 0))

    return listen
