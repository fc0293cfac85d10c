"""Find the snapshots that need damaged data."""

from __future__ import annotations

import itertools
import json
import os
import re
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from hasteward.adapters.restic.process import Launcher, ResticStalled
from hasteward.builtin.check.restic import Findings
from hasteward.domain.errors import HastewardError

_DOING = "looking for snapshots that need damaged data"
#: `restic find` prints its JSON and two lines for each tree that it cannot load, interleaved in any order
_NEEDS = re.compile(rb'(?:"snapshot":"|which belongs to snapshot )([0-9a-f]{64})')
_CHUNK = 1024 * 1024
#: as many ids as fit into a command line
_IDS = 10_000
_AT_ONCE = 4


def affected(launcher: Launcher, found: Findings, trees: Mapping[str, str]) -> frozenset[str]:
    """The ids of all snapshots that cannot be read completely. `trees` is the tree of every snapshot."""
    blobs = set(found.blobs)
    snapshots: set[str] = set()
    among: list[str] = []
    if found.undelivered:
        blobs |= _lost(launcher, dict.fromkeys((name.removeprefix("data/") for name in found.undelivered), 0))
        # leave these out below, because restic would wait for the missing file again
        snapshots |= {one for one, tree in trees.items() if tree in blobs}
        among = sorted(trees.keys() - snapshots) if snapshots else []
        if snapshots and not among:
            return frozenset(snapshots)
    if found.packs:
        try:
            snapshots |= _find(launcher, "--pack", found.packs, among)
        except HastewardError:
            # a pack lists its blobs at its end, which is missing if it was truncated; the index has them too
            blobs |= _lost(launcher, found.packs)
    if found.trees:
        snapshots |= _find(launcher, "--tree", found.trees, among)
    if blobs:
        snapshots |= _find(launcher, "--blob", blobs, among)
    return frozenset(snapshots)


def _find(launcher: Launcher, kind: str, ids: Collection[str], among: Sequence[str]) -> set[str]:
    """The snapshots that need `ids`. `among` limits the search to some snapshots."""
    ordered = sorted(ids)
    snapshots: set[str] = set()
    only = [f"--snapshot={one}" for one in among]
    steps = itertools.product(range(0, len(ordered), _IDS), range(0, len(only) or 1, _IDS))
    for start, first in steps:
        wanted = [*only[first : first + _IDS], kind, *ordered[start : start + _IDS]]
        process = launcher.start(["find", "--json", "--no-lock", *wanted], stream_stdout=True)
        with ThreadPoolExecutor(1) as pool:
            reader = pool.submit(_snapshots_in, os.dup(process.stdout))
            try:
                if process.wait_finished(launcher.patience).status != 0:
                    raise process.failure(_DOING, launcher.location)
                snapshots |= reader.result()
            except ResticStalled:
                raise process.stall_error(_DOING, launcher.patience) from None
            finally:
                process.end(0)
    return snapshots


def _snapshots_in(output: int) -> set[str]:
    """Read the output while restic runs, because it can be gigabytes; only the snapshot ids are kept."""
    found: set[str] = set()
    rest = b""
    with open(output, "rb", buffering=0) as lines:
        while chunk := lines.read(_CHUNK):
            rest += chunk
            end = 0
            for match in _NEEDS.finditer(rest):
                found.add(match[1].decode())
                end = match.end()
            rest = rest[end:]
    return found


def _lost(launcher: Launcher, packs: Mapping[str, int]) -> set[str]:
    """The blobs that truncated `packs` have lost, according to the index."""
    files = launcher.run(["list", "index", "--no-lock"], doing=_DOING).decode().split()
    missing = set(packs)
    blobs: set[str] = set()

    def read(file: str) -> bytes:
        return launcher.run(["cat", "index", file, "--no-lock"], doing=_DOING) if missing else b'{"packs":[]}'

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        for text in pool.map(read, files):
            for pack in json.loads(text)["packs"]:
                if pack["id"] in missing:
                    missing.remove(pack["id"])
                    left = packs[pack["id"]]
                    ends = ((blob["id"], blob["offset"] + blob["length"]) for blob in pack["blobs"])
                    blobs.update(blob for blob, end in ends if end > left)
    return blobs
