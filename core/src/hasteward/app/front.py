"""Everything that a front needs: the requests, their parts, and `run`."""

from __future__ import annotations

from hasteward.app.run import Finished, run
from hasteward.app.world import World
from hasteward.builtin.backup.request import BackupRequest, NativeBackupRequest
from hasteward.builtin.backups.request import BackupsRequest
from hasteward.builtin.check.request import CheckRequest
from hasteward.builtin.copy.request import CopyRequest
from hasteward.builtin.doctor.request import DoctorRequest
from hasteward.builtin.export.request import ExportRequest
from hasteward.builtin.hosts.jobs.request import Job, JobsRequest
from hasteward.builtin.init.request import InitRequest
from hasteward.builtin.kept.request import DiscardRequest, KeptRequest
from hasteward.builtin.keys.request import KeyAddRequest, KeyListRequest, KeyRemoveRequest, KeyRotateRequest
from hasteward.builtin.prune.request import PruneRequest
from hasteward.builtin.repair.request import RepairRequest
from hasteward.builtin.restore.request import RestoreRequest
from hasteward.builtin.s3.request import RecoverRequest
from hasteward.builtin.status.request import StatusRequest
from hasteward.builtin.triage.request import TriageRequest
from hasteward.builtin.undo.request import UndoRequest
from hasteward.domain.kept import Unwanted
from hasteward.domain.retention_policy import Policy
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
    "Access",
    "BackupRequest",
    "BackupsRequest",
    "CheckRequest",
    "ClusterRequest",
    "Confirmation",
    "CopyRequest",
    "DiscardRequest",
    "DoctorRequest",
    "ExportRequest",
    "Finished",
    "InitRequest",
    "Job",
    "JobsRequest",
    "KeptRequest",
    "KeyAddRequest",
    "KeyListRequest",
    "KeyRemoveRequest",
    "KeyRotateRequest",
    "NativeBackupRequest",
    "PasswordCommand",
    "PasswordFile",
    "PasswordSecret",
    "PasswordText",
    "Policy",
    "PruneRequest",
    "RecoverRequest",
    "RepairRequest",
    "RepositoryRequest",
    "RestoreRequest",
    "StatusRequest",
    "TriageRequest",
    "UndoRequest",
    "Unwanted",
    "World",
    "run",
]
