# The one list of public names. Type checkers read it, and `Facade` imports each name on its first use.
# The API reference has its order and its headings.
# isort: skip_file

# Running a request
from hasteward.ports.request import Confirmation as Confirmation
from hasteward.app.run import Finished as Finished
from hasteward.app.world import World as World
from hasteward.app.run import run as run

# Requests
from hasteward_commands.accept.request import AcceptRequest as AcceptRequest
from hasteward_commands.backup.request import BackupRequest as BackupRequest
from hasteward_commands.backups.request import BackupsRequest as BackupsRequest
from hasteward_commands.capture.request import CaptureRequest as CaptureRequest
from hasteward_commands.changes.request import ChangesRequest as ChangesRequest
from hasteward_commands.check.request import CheckRequest as CheckRequest
from hasteward_commands.copy.request import CopyRequest as CopyRequest
from hasteward_commands.diff.request import DiffRequest as DiffRequest
from hasteward_commands.kept.request import DiscardRequest as DiscardRequest
from hasteward_commands.doctor.request import DoctorRequest as DoctorRequest
from hasteward_commands.engines.request import EnginesRequest as EnginesRequest
from hasteward_commands.export.request import ExportRequest as ExportRequest
from hasteward_hosts.first_config.request import FirstConfigRequest as FirstConfigRequest
from hasteward_hosts.first_config.request import SetMailRequest as SetMailRequest
from hasteward_hosts.first_config.save_logs import SaveLogsRequest as SaveLogsRequest
from hasteward_commands.status.request import FleetRequest as FleetRequest
from hasteward_commands.imports.request import ImportRequest as ImportRequest
from hasteward_commands.init.request import InitRequest as InitRequest
from hasteward_commands.install_restic.request import InstallResticRequest as InstallResticRequest
from hasteward_hosts.jobs.request import JobsRequest as JobsRequest
from hasteward_commands.keep.request import KeepRequest as KeepRequest
from hasteward_commands.kept.request import KeptRequest as KeptRequest
from hasteward_commands.keys.request import KeyAddRequest as KeyAddRequest
from hasteward_commands.keys.request import KeyListRequest as KeyListRequest
from hasteward_commands.keys.request import KeyRemoveRequest as KeyRemoveRequest
from hasteward_commands.keys.request import KeyRotateRequest as KeyRotateRequest
from hasteward_commands.verify.saved_logs import LogReplayRequest as LogReplayRequest
from hasteward_commands.backup.logs import LogsRequest as LogsRequest
from hasteward_commands.ls.request import LsRequest as LsRequest
from hasteward_commands.mount.request import MountRequest as MountRequest
from hasteward_commands.backup.request import NativeBackupRequest as NativeBackupRequest
from hasteward_commands.verify.native import NativeVerifyRequest as NativeVerifyRequest
from hasteward_notices.command import NotifyRequest as NotifyRequest
from hasteward_commands.restore.point_in_time import PointInTimeRequest as PointInTimeRequest
from hasteward_operator.policies.request import PoliciesRequest as PoliciesRequest
from hasteward_commands.prune.request import PruneRequest as PruneRequest
from hasteward_s3.request import RecoverRequest as RecoverRequest
from hasteward_commands.keep.request import ReleaseRequest as ReleaseRequest
from hasteward_commands.repair.request import RepairRequest as RepairRequest
from hasteward_commands.repositories.request import RepositoriesRequest as RepositoriesRequest
from hasteward_commands.restore.request import RestoreRequest as RestoreRequest
from hasteward_commands.fleet.retire import RetireRequest as RetireRequest
from hasteward_commands.diff.rows import RowDiffRequest as RowDiffRequest
from hasteward_commands.runs.request import RunsRequest as RunsRequest
from hasteward_commands.stats.request import StatsRequest as StatsRequest
from hasteward_commands.status.request import StatusRequest as StatusRequest
from hasteward_commands.triage.request import TriageRequest as TriageRequest
from hasteward_commands.undo.request import UndoRequest as UndoRequest
from hasteward_commands.repair.request import UnpauseRequest as UnpauseRequest
from hasteward_commands.verify.request import VerifyRequest as VerifyRequest

# Parts of requests
from hasteward.ports.request import Access as Access
from hasteward.ports.request import ClusterRequest as ClusterRequest
from hasteward_hosts.jobs.request import Job as Job
from hasteward.ports.request import PasswordCommand as PasswordCommand
from hasteward.ports.request import PasswordFile as PasswordFile
from hasteward.ports.request import PasswordSecret as PasswordSecret
from hasteward.ports.request import PasswordText as PasswordText
from hasteward.domain.backups.retention_policy import Policy as Policy
from hasteward.ports.request import RepositoryRequest as RepositoryRequest
from hasteward.domain.snapshots.listing import SnapshotFilter as SnapshotFilter
from hasteward_kit.domain.kept_data import Unwanted as Unwanted
