"""What checks record in the repository, so that every machine knows it."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.records import DAMAGED, SOUND, known_damage, record_tags, short
from hasteward.domain.snapshot import Snapshot, SnapshotTags, SnapshotType, entries

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.check.damage import DamagedBackup
    from hasteward.builtin.check.rotation import Share
    from hasteward.ports.repository import Repository

#: the files that record a check without findings, and damage
_NOTE, _DAMAGE = "hasteward/check.json", "hasteward/damage.json"


class CheckMemory:
    """The records among `snapshots`, which were listed before the check began.

    `last` is the time of the last check that read data and found no damage; `packs` are the files to read
    again, as in `KnownDamage`.
    """

    def __init__(
        self, run: Execution, repository: Repository, stall_seconds: float, snapshots: Sequence[Snapshot]
    ) -> None:
        self._run, self._repository, self._stall = run, repository, stall_seconds
        notes = (one for one in snapshots if one.tags.type == SnapshotType.CHECK)
        self._note = max(notes, key=lambda one: one.time, default=None)
        self._known = known_damage(snapshots)
        self.last = self._note.time if self._note else None
        self.packs = self._known.packs if self._known else frozenset()

    def seen(self) -> frozenset[str]:
        """The manifests whose backups an earlier check has seen. Records of old versions name none."""
        hurt = self._known.hurt if self._known else frozenset()
        if self._note is None:
            return hurt
        try:
            note = json.loads(self._repository.read_small(self._note.id, _NOTE))
        except (RunFailed, ValueError):
            # the record is damaged, which the check reports
            return hurt
        return hurt | frozenset(note.get("manifests", ()))

    def sound(self, share: Share, snapshots: Sequence[Snapshot]) -> None:
        """Record that known damage is gone, and which data was read, so that the next check goes on."""
        if self._known:
            self._record(SOUND, frozenset(), frozenset())
        if share.parts:
            manifests = [short(one.manifest_id) for one in entries(snapshots) if one.proven]
            note = {"parts": share.parts, "of": share.of, "manifests": manifests}
            self._save(_NOTE, {"type": SnapshotType.CHECK}, note)

    def damaged(self, lacking: Iterable[DamagedBackup], packs: frozenset[str]) -> None:
        """Record all damage that there is now, unless exactly this is known."""
        hurt = frozenset(short(one.snapshot.id) for one in lacking)
        if self._known is None or (self._known.hurt, self._known.packs) != (hurt, packs):
            self._record(DAMAGED, hurt, packs)

    def _record(self, verdict: str, hurt: frozenset[str], packs: frozenset[str]) -> None:
        for tags in record_tags(verdict, hurt, packs, self._known.runs if self._known else ()):
            if not self._save(_DAMAGE, {"type": SnapshotType.DAMAGE, "run": self._run.run.id, **tags}, {}):
                return

    def _save(self, path: str, tags: Mapping[str, str], content: Mapping[str, Any]) -> bool:
        run = self._run
        named = SnapshotTags(engine="", cluster="", namespace="", **tags)
        try:
            with self._repository.save(path, named, run.run.started, stall_seconds=self._stall) as stream:
                stream.write(json.dumps({"run": run.run.id, **content}).encode())
                stream.commit()
        except HastewardError as error:
            text = f"this check cannot be recorded, so no later command knows its result: {error.message}"
            run.warn("check.not_remembered", text)
            return False
        return True
