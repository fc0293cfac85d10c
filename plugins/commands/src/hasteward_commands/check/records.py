"""Store the results of checks in the repository, so that every machine knows them."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.snapshots.damage import DAMAGED, SOUND, known_damage, record_tags, shorten_id
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, SnapshotType, entries

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository
    from hasteward_commands.check.rotation import Share

#: records a check without findings
_CHECK_FILE = "hasteward/check.json"
_DAMAGE_FILE = "hasteward/damage.json"


class CheckRecords:
    """Reads the records of earlier checks from `snapshots`, and writes the record of this check.

    `last` is the time of the last check that read data and found no damage; `packs` are the files to read
    again, as in `KnownDamage`.
    """

    def __init__(
        self, run: Execution, repository: Repository, stall_seconds: float, snapshots: Sequence[Snapshot]
    ) -> None:
        self._run = run
        self._repository = repository
        self._stall_seconds = stall_seconds
        clean_checks = (snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.CHECK)
        self._last_clean_check = max(clean_checks, key=lambda snapshot: snapshot.time, default=None)
        self._known_damage = known_damage(snapshots)
        self.last = self._last_clean_check.time if self._last_clean_check else None
        self.packs = self._known_damage.packs if self._known_damage else frozenset()

    def seen_manifests(self) -> frozenset[str]:
        """Return the short ids of the manifests whose backups an earlier check has seen or found damaged.

        This distinguishes a lost backup from a run that never finished. Records of old versions name no
        manifests.
        """
        damaged_ids = self._known_damage.hurt if self._known_damage else frozenset()
        if self._last_clean_check is None:
            return damaged_ids
        try:
            note = json.loads(self._repository.read_small(self._last_clean_check.id, _CHECK_FILE))
        except RunFailed, ValueError:
            # the record is damaged, which the check reports
            return damaged_ids
        return damaged_ids | frozenset(note.get("manifests", ()))

    def record_clean_check(self, share: Share, snapshots: Sequence[Snapshot]) -> None:
        """Record a check without findings, which clears any known damage.

        If it has read data (`share`), also save which parts, and which backups exist. The next check then
        continues from here, and notices backups that have disappeared.
        """
        if self._known_damage:
            self._save_damage_record(SOUND, frozenset(), frozenset())
        if share.parts:
            manifests = [shorten_id(entry.manifest_id) for entry in entries(snapshots) if entry.proven]
            note = {"parts": share.parts, "of": share.of, "manifests": manifests}
            self._save(_CHECK_FILE, {"type": SnapshotType.CHECK}, note)

    def record_damage(self, snapshots: Iterable[Snapshot], packs: frozenset[str]) -> None:
        """Record the damaged snapshots and the packs to read again, unless exactly these are recorded."""
        damaged_ids = frozenset(shorten_id(snapshot.id) for snapshot in snapshots)
        if self._known_damage is None or (self._known_damage.hurt, self._known_damage.packs) != (
            damaged_ids,
            packs,
        ):
            self._save_damage_record(DAMAGED, damaged_ids, packs)

    def _save_damage_record(self, status: str, damaged_ids: frozenset[str], packs: frozenset[str]) -> None:
        """Save a record with the `status` DAMAGED or SOUND that supersedes the known damage.

        The ids are stored in tags, so a long list takes several snapshots. Stop at the first that fails.
        """
        for tags in record_tags(
            status, damaged_ids, packs, self._known_damage.runs if self._known_damage else ()
        ):
            if not self._save(
                _DAMAGE_FILE, {"type": SnapshotType.DAMAGE, "run": self._run.run.id, **tags}, {}
            ):
                return

    def _save(self, path: str, tags: Mapping[str, str], content: Mapping[str, Any]) -> bool:
        """Save a small JSON record as a snapshot. If that fails, warn and return False."""
        run = self._run
        snapshot_tags = SnapshotTags(engine="", cluster="", namespace="", **tags)
        try:
            with self._repository.save(
                path, snapshot_tags, run.run.started, stall_seconds=self._stall_seconds
            ) as stream:
                stream.write(json.dumps({"run": run.run.id, **content}).encode())
                stream.commit()
        except HastewardError as error:
            text = f"this check cannot be recorded, so no later command knows its result: {error.message}"
            run.warn("check.not_remembered", text)
            return False
        return True
