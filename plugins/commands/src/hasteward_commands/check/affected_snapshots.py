"""Find the snapshots that need damaged data."""

from __future__ import annotations

import itertools
import json
import os
import re
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from hasteward.domain.errors import HastewardError
from hasteward_commands.check.restic import Findings
from hasteward_restic.process import Launcher, ResticStalled

_DOING = "looking for snapshots that need damaged data"
#: `restic find` prints its JSON and two lines for each tree that it cannot load, interleaved in any order
_SNAPSHOT_ID = re.compile(rb'(?:"snapshot":"|which belongs to snapshot )([0-9a-f]{64})')
_CHUNK = 1024 * 1024
#: as many ids as fit into a command line
_BATCH_SIZE = 10_000
_AT_ONCE = 4


def affected(launcher: Launcher, findings: Findings, trees: Mapping[str, str]) -> frozenset[str]:
    """Return the ids of the snapshots that need damaged data. `trees` maps each snapshot id to its tree."""
    blobs = set(findings.blobs)
    snapshots: set[str] = set()
    among: list[str] = []
    if findings.undelivered:
        # a pack that the backend does not deliver has lost all its blobs
        bytes_left = {name.removeprefix("data/"): 0 for name in findings.undelivered}
        blobs |= _lost_blobs(launcher, bytes_left)
        # Snapshots whose root tree is lost are affected. Search only `among` the others (empty means all),
        # because restic would wait for the missing file again.
        snapshots |= {snapshot_id for snapshot_id, tree in trees.items() if tree in blobs}
        among = sorted(trees.keys() - snapshots) if snapshots else []
        if snapshots and not among:
            return frozenset(snapshots)
    if findings.packs:
        try:
            snapshots |= _find_snapshots(launcher, "--pack", findings.packs, among)
        except HastewardError:
            # a pack lists its blobs at its end, which is missing if it was truncated; the index has them too
            blobs |= _lost_blobs(launcher, findings.packs)
    if findings.trees:
        snapshots |= _find_snapshots(launcher, "--tree", findings.trees, among)
    if blobs:
        snapshots |= _find_snapshots(launcher, "--blob", blobs, among)
    return frozenset(snapshots)


def _find_snapshots(launcher: Launcher, kind: str, ids: Collection[str], among: Sequence[str]) -> set[str]:
    """Return the snapshots that use any of `ids`, by running ``restic find`` in batches.

    `kind` is ``--pack``, ``--tree`` or ``--blob``. Unless `among` is empty, only those snapshots are
    searched.
    """
    ordered = sorted(ids)
    snapshots: set[str] = set()
    filters = [f"--snapshot={snapshot_id}" for snapshot_id in among]
    batches = itertools.product(range(0, len(ordered), _BATCH_SIZE), range(0, len(filters) or 1, _BATCH_SIZE))
    for id_start, filter_start in batches:
        wanted = [
            *filters[filter_start : filter_start + _BATCH_SIZE],
            kind,
            *ordered[id_start : id_start + _BATCH_SIZE],
        ]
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
    """Return the snapshot ids in the output of ``restic find``, and close the descriptor `output`.

    The output is read in chunks while restic runs, because it can be gigabytes.
    """
    snapshot_ids: set[str] = set()
    rest = b""
    with open(output, "rb", buffering=0) as stream:
        while chunk := stream.read(_CHUNK):
            rest += chunk
            end = 0
            for match in _SNAPSHOT_ID.finditer(rest):
                snapshot_ids.add(match[1].decode())
                end = match.end()
            rest = rest[end:]
    return snapshot_ids


def _lost_blobs(launcher: Launcher, packs: Mapping[str, int]) -> set[str]:
    """Return the blobs that truncated packs have lost, according to the index.

    `packs` maps each pack's id to the number of bytes that are left of it.
    """
    files = launcher.run(["list", "index", "--no-lock"], doing=_DOING).decode().split()
    wanted_packs = set(packs)
    blobs: set[str] = set()

    def read(file: str) -> bytes:
        """Read an index file, unless all packs have been found already."""
        if not wanted_packs:
            return b'{"packs":[]}'
        return launcher.run(["cat", "index", file, "--no-lock"], doing=_DOING)

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        for text in pool.map(read, files):
            for pack in json.loads(text)["packs"]:
                if pack["id"] in wanted_packs:
                    wanted_packs.remove(pack["id"])
                    bytes_left = packs[pack["id"]]
                    ends = ((blob["id"], blob["offset"] + blob["length"]) for blob in pack["blobs"])
                    blobs.update(blob for blob, end in ends if end > bytes_left)
    return blobs
