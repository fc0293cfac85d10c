"""Grow a repository to years of backups in seconds, by writing older snapshots with its key.

    hasteward("backup", ...)                        # the models: real runs of one cluster
    hasteward("backup", "--method", "logs", ...)    # optional, and so are `verify` and `check`
    grow(location, 20_000, seed=7)

The repository's password is `repositories.PASSWORD`. The real snapshots stay the newest, and stay as they
are, so every command still works on them. The older ones have the trees of their models: restic finds
nothing wrong with them, but they are there to be listed, not to be restored.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import count, cycle
from pathlib import Path
from typing import Any

from repositories import Sealed, restic

from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.log_pieces import ChainBase, LogPiece, LogPosition
from hasteward.domain.snapshots.tags import Snapshot, SnapshotTags, SnapshotType
from hasteward.domain.snapshots.verdict import verdict_subject

#: the time between two dumps of a cluster
APART = timedelta(hours=6)
#: the most pieces of the log between two dumps
MAX_PIECES = 5
#: One dump in so many is followed by a restore test and a check, and by a base backup where WAL is saved.
WEEK = 28

type Document = dict[str, Any]


def grow(location: Path, snapshots: int, *, seed: int, clusters: int = 1) -> None:
    """Add snapshots until the repository has about so many: never fewer, and at most ten more.

    They are dumps with their manifests and, as far as real runs have left a model, base backups, restore
    tests, checks, and pieces that lead without a hole into the real chain of logs. With several `clusters`,
    the others are named after the real one, with ``-1``, ``-2`` and so on.
    """
    key = Sealed(json.loads(restic(location, "cat", "masterkey")))
    listed = json.loads(restic(location, "snapshots", "--json"))
    chance = random.Random(seed)  # noqa: S311  for a repeatable shape
    pasts = [_Past(listed, f"-{number}" if number else "", chance, snapshots) for number in range(clusters)]
    missing = snapshots - len(listed)
    for periods in cycle([past.periods() for past in pasts]):
        if missing <= 0:
            return
        for document in next(periods):
            key.write(location / "snapshots", document)
            missing -= 1


def _tags(document: Document) -> SnapshotTags:
    return SnapshotTags.parse(document.get("tags") or ())


class _Past:
    """The past of the cluster whose name has this `suffix`. It will have fewer than `limit` snapshots."""

    def __init__(self, listed: Sequence[Document], suffix: str, chance: random.Random, limit: int) -> None:
        self._listed = listed
        self._suffix = suffix
        self._chance = chance
        self._limit = limit
        # The models are the oldest snapshot of each type, of the cluster that was backed up last.
        dumps = [each for each in listed if _tags(each).type == SnapshotType.BACKUP]
        self._cluster = _tags(dumps[-1])
        self._folder = f"/{self._cluster.namespace}/{self._cluster.cluster}"
        self._models = {
            _tags(each).type: each
            for each in reversed(listed)
            if each["paths"][0].startswith(f"{self._folder}/") or _tags(each).type == SnapshotType.CHECK
        }
        self._dump = self._models[SnapshotType.BACKUP]
        self._piece: LogPiece | None = None
        if logs := self._models.get(SnapshotType.LOGS):
            self._piece = LogPiece.of(Snapshot("", datetime.fromisoformat(logs["time"]), "", _tags(logs), ""))
        #: how many periods and how many bytes of the log have been written
        self._age = 0
        self._log_bytes = 0

    def periods(self) -> Iterator[list[Document]]:
        """Yield a dump and all that follows it until the next dump, further and further back."""
        start = datetime.fromisoformat(self._dump["time"])
        base_backup = self._models.get(SnapshotType.BASE)
        base = None
        for age in count(1):
            self._age = age
            time, run = start - age * APART, self._run()
            documents = self._backup(self._dump, time, run)
            if age % WEEK == 1:
                documents += self._records(time + timedelta(minutes=1))
            if self._piece:
                sizes = self._piece_sizes(is_wal=base_backup is not None)
                if base_backup is None:
                    position = LogPosition(f"earlier.{self._limit - age:06}", 0)
                    base = ChainBase(run, time, position)
                else:
                    position = self._in_wal(self._log_bytes + sum(sizes))
                    if age % WEEK == 1:
                        # A week's pieces name the base backup at its beginning.
                        first = self._in_wal(self._log_bytes + WEEK * sum(sizes))
                        base = ChainBase(self._run(), time - (WEEK - 1) * APART, first)
                    elif base and age % WEEK == 0:
                        documents += self._backup(base_backup, base.time, base.run)
                assert base
                documents += self._pieces(time, position, sizes, base)
            yield documents

    def _run(self) -> str:
        return self._chance.randbytes(8).hex()

    def _backup(self, model: Document, time: datetime, run: str) -> list[Document]:
        """Return a backup and its manifest."""
        return [self._copy(each, time, run=run) for each in (self._manifest_of(model), model)]

    def _manifest_of(self, backup: Document) -> Document:
        path = f"{backup['paths'][0]}.manifest.json"
        return next(each for each in self._listed if each["paths"] == [path])

    def _records(self, time: datetime) -> list[Document]:
        """Return the verdict of a restore test, and the record of a check."""
        records = []
        if verdict := self._models.get(SnapshotType.VERDICT):
            subject = verdict_subject(self._dump["tree"], self._manifest_of(self._dump)["tree"])
            records.append(self._copy(verdict, time, run=self._run(), subject=subject))
        if not self._suffix and (check := self._models.get(SnapshotType.CHECK)):
            records.append(self._copy(check, time, run=self._run()))
        return records

    def _piece_sizes(self, *, is_wal: bool) -> list[int]:
        """Return the sizes of a period's pieces. All WAL has to fit before the first real position."""
        assert self._piece
        pieces = self._chance.randint(1, MAX_PIECES)
        if not is_wal:
            return [self._chance.randint(1_000, 64_000_000) for _ in range(pieces)]
        share, rest = divmod(self._piece.range.start // (self._limit + WEEK), pieces)
        return [share + rest, *[share] * (pieces - 1)]

    def _in_wal(self, bytes_before: int) -> LogPosition:
        assert self._piece
        return LogPosition(self._piece.range.file, self._piece.range.start - bytes_before)

    def _pieces(
        self, time: datetime, position: LogPosition, sizes: Sequence[int], base: ChainBase
    ) -> Iterator[Document]:
        """Yield pieces from `position` on. The real chain begins at offset 0, so their offsets are below."""
        assert self._piece
        self._log_bytes += sum(sizes)
        offset, start = self._piece.offset - self._log_bytes, position.offset
        subject = f"{self._cluster.engine}{self._folder}{self._suffix}"
        for number, size in enumerate(sizes, 1):
            until = (time + APART * number / (len(sizes) + 1)).replace(microsecond=0)
            piece = replace(
                self._piece,
                range=replace(self._piece.range, file=position.file, start=start, end=start + size),
                offset=offset,
                until=until,
                base=base,
                seen=base.run,
                digest=self._chance.randbytes(32).hex(),
            )
            # The details have the server's time, so no two pieces share them.
            model = self._models[SnapshotType.LOGS]
            details = _tags(model).details.replace(
                f"{self._piece.until.timestamp():.0f}", f"{until.timestamp():.0f}"
            )
            yield self._copy(model, until, run=self._run(), subject=subject, logs=piece.tag, details=details)
            offset, start = offset + size, start + size

    def _copy(self, model: Document, time: datetime, **changes: str) -> Document:
        """Return the model at another time, in this cluster, with these changes to its tags."""
        tags = replace(_tags(model), **changes)
        tags = replace(
            tags,
            cluster=tags.cluster and tags.cluster + self._suffix,
            identity=tags.identity and tags.identity + self._suffix,
            job=tags.job and f"{time:%Y%m%dT%H%M%SZ}",
        )
        if branch := BranchPosition.of(tags.branch):
            left = self._limit - self._age
            position = {line: max(1, last * left // self._limit) for line, last in branch.position.items()}
            tags = replace(tags, branch=replace(branch, position=position).tag)
        begun, ended = (time + timedelta(seconds=seconds) for seconds in (0.5, 2.5))
        return {name: value for name, value in model.items() if name not in {"id", "short_id"}} | {
            "time": time.isoformat(),
            "paths": [path.replace(self._folder, self._folder + self._suffix, 1) for path in model["paths"]],
            "tags": tags.pairs(),
            "summary": model["summary"]
            | {"backup_start": begun.isoformat(), "backup_end": ended.isoformat()},
        }
