"""A protected cluster that the operator no longer finds, as the status of its BackupPolicy records it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from hasteward.app.output.document import stamp
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.suggestion import Flags, Suggestion, kubectl, quoted
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import Json
from hasteward_monitoring.scheduling.evidence import Obstacle
from hasteward_monitoring.scheduling.promise import POLICY, utc_minute
from hasteward_operator.policies.facts import SHOW_POLICIES, SHOW_RIGHTS
from hasteward_operator.policies.kinds import location_of
from hasteward_operator.policies.rules import PREFIX, ClusterPolicy

GONE = "cluster.gone"
UNSEEN = "cluster.unseen"
#: the status fields with the names of the clusters that a policy protects, and with the missing ones
PROTECTED_FIELD = "protected"
MISSING_FIELD = "missing"
_ACCEPTED = f"{PREFIX}accept-gaps"


@dataclass(frozen=True, slots=True)
class FinalBackup:
    """A cluster's last backup. `repository` is "" if the database's own operator has made it."""

    time: datetime
    repository: str = ""

    @classmethod
    def annotated(cls, cluster: FoundCluster, policy: ClusterPolicy) -> FinalBackup | None:
        """Return the last backup by the annotations of a cluster; None if they name none."""
        dumped = annotated_time(cluster, "last-backup")
        if dumped and policy.repositories:
            return cls(dumped, policy.repositories[0])
        native = annotated_time(cluster, "last-native-backup")
        return cls(native) if native else None


@dataclass(frozen=True, slots=True)
class MissingCluster:
    """A cluster of `policy` that has been missing `since`.

    `unseen` says why it cannot be listed, so that it may still exist; "" if it is known to be gone.
    With `lost_policy`, the BackupPolicy was deleted too. `policy_repository` is where to look if no
    `last_backup` is known.
    """

    cluster: ClusterRef
    policy: str
    since: datetime
    unseen: str = ""
    last_backup: FinalBackup | None = None
    lost_policy: bool = False
    policy_repository: str = ""

    @property
    def id(self) -> str:
        """What a person accepts. It has the time, so that it does not cover a later cluster of this name."""
        return digest(str(self.cluster), stamp(self.since))[:8]

    def is_accepted_by(self, policy: Json) -> bool:
        """Whether an annotation on the BackupPolicy says that the cluster is gone on purpose."""
        annotation = (policy["metadata"].get("annotations") or {}).get(_ACCEPTED, "")
        return self.id in annotation.replace(",", " ").split()

    @property
    def row(self) -> Json:
        """The entry in the status field `MISSING_FIELD`."""
        backup = self.last_backup
        fields = {
            "name": str(self.cluster),
            "since": stamp(self.since),
            "unseen": self.unseen,
            "lastBackup": stamp(backup.time) if backup else "",
            "repository": backup.repository if backup else "",
        }
        return {name: text for name, text in fields.items() if text}

    @property
    def fact(self) -> Obstacle:
        """The fact for ``get status`` and the operator. Its text has both ways out, as messages show it."""
        if self.unseen:
            text = f"the operator cannot see it: {self.unseen}; {self._about_backup()}"
            return Obstacle(POLICY, UNSEEN, "database cannot be seen", text, SHOW_RIGHTS, since=self.since)
        if self.lost_policy:
            command: str = SHOW_POLICIES
            ending = f"BackupPolicy {self.policy} was deleted too, so this report ends within an hour"
        else:
            annotation = f"{_ACCEPTED}={self.id}"
            command = kubectl(f"annotate --overwrite backuppolicy {quoted(self.policy)} {annotation}")
            ending = f"if it was deleted on purpose: {command}"
        text = (
            f"its object or its namespace was deleted, as noticed at {utc_minute(self.since)};"
            f" {self._about_backup()}; {ending}"
        )
        if self._repository:
            command = Suggestion("get backups", self._flags())
        return Obstacle(POLICY, GONE, "database is gone", text, command, since=self.since)

    def _about_backup(self) -> str:
        backup = self.last_backup
        if backup is None:
            return "the operator knows of no backup since it was created, but older ones may exist"
        if not backup.repository:
            return f"its last backup is of {utc_minute(backup.time)}, and was made by the database's operator"
        text = f"its last backup is of {utc_minute(backup.time)}, in {backup.repository}"
        restore = Suggestion("restore", self._flags(), original_is_gone=True)
        return f"{text}; if it is lost, create it again, and then: {restore}"

    @property
    def _repository(self) -> str:
        return self.last_backup.repository if self.last_backup else self.policy_repository

    def _flags(self) -> Flags:
        return Flags(self.cluster.flags, backups_path=location_of(self._repository))


def first_repository(policy: Json) -> str:
    """Return the first repository of a BackupPolicy; "" if it has none."""
    return next(iter((policy.get("spec") or {}).get("repositories") or ()), "")


def protected_by(policy: Json) -> Iterator[ClusterRef]:
    """Yield the clusters that the status of a BackupPolicy lists as protected. Invalid names are ignored."""
    for name in (policy.get("status") or {}).get(PROTECTED_FIELD) or ():
        with suppress(InvalidInput):
            yield ClusterRef.parse(str(name), "")


def missing_of(policy: Json) -> Iterator[MissingCluster]:
    """Yield the clusters that the status of a BackupPolicy lists as missing. Invalid rows are ignored."""
    for row in (policy.get("status") or {}).get(MISSING_FIELD) or ():
        with suppress(InvalidInput, KeyError, ValueError):
            backup = None
            if "lastBackup" in row:
                backup = FinalBackup(datetime.fromisoformat(row["lastBackup"]), row.get("repository", ""))
            yield MissingCluster(
                ClusterRef.parse(row["name"], ""),
                policy=str(policy["metadata"]["name"]),
                since=datetime.fromisoformat(row["since"]),
                unseen=row.get("unseen", ""),
                last_backup=backup,
                policy_repository=first_repository(policy),
            )


def unaccepted(policies: Iterable[Json]) -> Iterator[MissingCluster]:
    """Yield the missing clusters of these BackupPolicies that no person has accepted."""
    for policy in policies:
        yield from (missing for missing in missing_of(policy) if not missing.is_accepted_by(policy))
