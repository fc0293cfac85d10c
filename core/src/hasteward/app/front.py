"""Run hasteward's commands from a program of your own: make a request, and pass it to `run`.

```python
from hasteward.app import front

repository = front.RepositoryRequest("/backups", front.PasswordFile("password"))
print(front.run(front.BackupsRequest(repository)).result())
```

A result is a dataclass with the fields of the command's JSON answer, in snake_case.

Only ``serve`` and the commands for the timer and for containers have no request here: theirs are made of
internal objects.
"""

from __future__ import annotations

from hasteward.app.run import Finished, run
from hasteward.app.world import World
from hasteward.builtin.accept.request import AcceptRequest
from hasteward.builtin.backup.request import BackupRequest, NativeBackupRequest
from hasteward.builtin.backups.request import BackupsRequest
from hasteward.builtin.changes.request import ChangesRequest
from hasteward.builtin.check.request import CheckRequest
from hasteward.builtin.copy.request import CopyRequest
from hasteward.builtin.diff.request import DiffRequest
from hasteward.builtin.diff.rows import RowDiffRequest
from hasteward.builtin.doctor.request import DoctorRequest
from hasteward.builtin.engines.request import EnginesRequest
from hasteward.builtin.export.request import ExportRequest
from hasteward.builtin.fleet.retire import RetireRequest
from hasteward.builtin.hosts.first_config.request import FirstConfigRequest
from hasteward.builtin.hosts.jobs.request import Job, JobsRequest
from hasteward.builtin.init.request import InitRequest
from hasteward.builtin.install_restic.request import InstallResticRequest
from hasteward.builtin.kept.request import DiscardRequest, KeptRequest
from hasteward.builtin.keys.request import KeyAddRequest, KeyListRequest, KeyRemoveRequest, KeyRotateRequest
from hasteward.builtin.ls.request import LsRequest
from hasteward.builtin.mount.request import MountRequest
from hasteward.builtin.notices.command import NotifyRequest
from hasteward.builtin.operator.policies.request import PoliciesRequest
from hasteward.builtin.prune.request import PruneRequest
from hasteward.builtin.repair.request import RepairRequest, UnpauseRequest
from hasteward.builtin.repositories.request import RepositoriesRequest
from hasteward.builtin.restore.point_in_time import PointInTimeRequest
from hasteward.builtin.restore.request import RestoreRequest
from hasteward.builtin.runs.request import RunsRequest
from hasteward.builtin.s3.request import RecoverRequest
from hasteward.builtin.stats.request import StatsRequest
from hasteward.builtin.status.request import FleetRequest, StatusRequest
from hasteward.builtin.triage.request import TriageRequest
from hasteward.builtin.undo.request import UndoRequest
from hasteward.builtin.verify.native import NativeVerifyRequest
from hasteward.builtin.verify.request import VerifyRequest
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.restore.kept_data import Unwanted
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.ports.request import (
    Access,
    ClusterRequest,
    Confirmation,
    PasswordCommand,
    PasswordFile,
    PasswordSecret,
    PasswordText,
    RepositoryRequest,
)

__all__ = [
    "AcceptRequest",
    "Access",
    "BackupRequest",
    "BackupsRequest",
    "ChangesRequest",
    "CheckRequest",
    "ClusterRequest",
    "Confirmation",
    "CopyRequest",
    "DiffRequest",
    "DiscardRequest",
    "DoctorRequest",
    "EnginesRequest",
    "ExportRequest",
    "Finished",
    "FirstConfigRequest",
    "FleetRequest",
    "InitRequest",
    "InstallResticRequest",
    "Job",
    "JobsRequest",
    "KeptRequest",
    "KeyAddRequest",
    "KeyListRequest",
    "KeyRemoveRequest",
    "KeyRotateRequest",
    "LsRequest",
    "MountRequest",
    "NativeBackupRequest",
    "NativeVerifyRequest",
    "NotifyRequest",
    "PasswordCommand",
    "PasswordFile",
    "PasswordSecret",
    "PasswordText",
    "PointInTimeRequest",
    "PoliciesRequest",
    "Policy",
    "PruneRequest",
    "RecoverRequest",
    "RepairRequest",
    "RepositoriesRequest",
    "RepositoryRequest",
    "RestoreRequest",
    "RetireRequest",
    "RowDiffRequest",
    "RunsRequest",
    "SnapshotFilter",
    "StatsRequest",
    "StatusRequest",
    "TriageRequest",
    "UndoRequest",
    "UnpauseRequest",
    "Unwanted",
    "VerifyRequest",
    "World",
    "run",
]
