"""The fixed names under which core's types cross to and from the Job that mounts a PVC.

The other side may be another release, so a name never changes. The names look like import paths because
releases up to 0.2.0 import them. When a class moves, change only the right side of its row.
"""

from __future__ import annotations

import importlib
import sys

from hasteward.deprecated import released_name

#: fixed name, without the prefix ``hasteward.`` -> ``module:name`` of the class
_TYPES = {
    "app.clusters:Search": "hasteward.app.clusters:Search",
    "app.contributed:ContributedData": "hasteward.app.plugin_command:ContributedData",
    "app.contributed:ContributedRequest": "hasteward.app.plugin_command:ContributedRequest",
    "app.gaps:GapData": "hasteward.app.output.gaps:GapData",
    "app.gaps:LossData": "hasteward.app.output.gaps:LossData",
    "app.gaps:MovedTableData": "hasteward.app.output.gaps:MovedTableData",
    "app.listing:FindSnapshot": "hasteward.app.storage.snapshots:FindSnapshot",
    "app.listing:ListSnapshots": "hasteward.app.storage.snapshots:ListSnapshots",
    "app.opening:Opening": "hasteward.app.storage.open_request:Opening",
    "app.results:ClusterData": "hasteward.app.output.results:ClusterData",
    "app.results:ErrorData": "hasteward.app.output.results:ErrorData",
    "app.results:PlanData": "hasteward.app.output.results:PlanData",
    "app.results:StepData": "hasteward.app.output.results:StepData",
    "app.space:Measuring": "hasteward.app.storage.space:Measuring",
    "builtin.accept.request:AcceptData": "hasteward_commands.accept.request:AcceptData",
    "builtin.accept.request:AcceptRequest": "hasteward_commands.accept.request:AcceptRequest",
    "builtin.accept.request:AcceptedData": "hasteward_commands.accept.request:AcceptedData",
    "builtin.accept.request:ReadGaps": "hasteward_commands.accept.request:ReadGaps",
    "builtin.accept.request:RecordAcceptance": "hasteward_commands.accept.request:RecordAcceptance",
    "builtin.backup.logs:LogsRequest": "hasteward_commands.backup.logs:LogsRequest",
    "builtin.backup.request:BackupData": "hasteward_commands.backup.request:BackupData",
    "builtin.backup.request:BackupRequest": "hasteward_commands.backup.request:BackupRequest",
    "builtin.backup.request:BrokenLogsData": "hasteward_commands.backup.request:BrokenLogsData",
    "builtin.backup.request:ContinuedBackup": "hasteward_operator.claims.messages:ContinuedBackup",
    "builtin.backup.request:LogsData": "hasteward_commands.backup.request:LogsData",
    "builtin.backup.request:NativeData": "hasteward_commands.backup.request:NativeData",
    "builtin.backups.request:BackupsData": "hasteward_commands.backups.request:BackupsData",
    "builtin.backups.request:BackupsRequest": "hasteward_commands.backups.request:BackupsRequest",
    "builtin.backups.request:SnapshotData": "hasteward_commands.backups.request:SnapshotData",
    "builtin.backups.saved_logs:LogPeriodData": "hasteward_commands.backups.saved_logs:LogPeriodData",
    "builtin.capture.request:CaptureData": "hasteward_commands.capture.request:CaptureData",
    "builtin.capture.request:CaptureRequest": "hasteward_commands.capture.request:CaptureRequest",
    "builtin.capture.request:CapturedData": "hasteward_commands.capture.request:CapturedData",
    "builtin.capture.request:UncapturedData": "hasteward_commands.capture.request:UncapturedData",
    "builtin.changes.request:ChangesData": "hasteward_commands.changes.request:ChangesData",
    "builtin.changes.request:ChangesRequest": "hasteward_commands.changes.request:ChangesRequest",
    "builtin.changes.request:LoggedChangeData": "hasteward_commands.changes.request:LoggedChangeData",
    "builtin.check.request:CheckRequest": "hasteward_commands.check.request:CheckRequest",
    "builtin.check.request:ClusterBackupsData": "hasteward_commands.check.request:ClusterBackupsData",
    "builtin.check.request:DamagedBackupData": "hasteward_commands.check.request:DamagedBackupData",
    "builtin.check.request:DamagedLogsData": "hasteward_commands.check.request:DamagedLogsData",
    "builtin.check.request:RepositoryCheckData": "hasteward_commands.check.request:RepositoryCheckData",
    "builtin.check.request:ShareData": "hasteward_commands.check.request:ShareData",
    "builtin.claims.messages:Detail": "hasteward.app.relay:Detail",
    "builtin.claims.messages:Done": "hasteward_operator.claims.messages:Done",
    "builtin.claims.messages:Frame": "hasteward_operator.claims.messages:Frame",
    "builtin.claims.messages:Hidden": "hasteward.app.relay:Hidden",
    "builtin.claims.messages:Order": "hasteward_operator.claims.messages:Order",
    "builtin.claims.messages:Question": "hasteward_operator.claims.messages:PlanQuestion",
    "builtin.claims.messages:Reply": "hasteward_operator.claims.messages:Reply",
    "builtin.claims.messages:Stop": "hasteward_operator.claims.messages:Stop",
    "builtin.copy.request:CopyData": "hasteward_commands.copy.request:CopyData",
    "builtin.copy.request:CopyRequest": "hasteward_commands.copy.request:CopyRequest",
    "builtin.copy.request:CopyTargetData": "hasteward_commands.copy.request:CopyTargetData",
    "builtin.diff.request:ChangeData": "hasteward_commands.diff.request:ChangeData",
    "builtin.diff.request:ComparedData": "hasteward_commands.diff.request:ComparedData",
    "builtin.diff.request:DiffData": "hasteward_commands.diff.request:DiffData",
    "builtin.diff.request:DiffRequest": "hasteward_commands.diff.request:DiffRequest",
    "builtin.diff.request:FileData": "hasteward_commands.diff.request:FileData",
    "builtin.diff.row_results:ComparedDatabaseData": (
        "hasteward_commands.diff.row_results:ComparedDatabaseData"
    ),
    "builtin.diff.row_results:ComparedSnapshotData": (
        "hasteward_commands.diff.row_results:ComparedSnapshotData"
    ),
    "builtin.diff.row_results:ComparedTableData": "hasteward_commands.diff.row_results:ComparedTableData",
    "builtin.diff.row_results:RowCommandsData": "hasteward_commands.diff.row_results:RowCommandsData",
    "builtin.diff.row_results:RowCountsData": "hasteward_commands.diff.row_results:RowCountsData",
    "builtin.diff.row_results:RowDiffData": "hasteward_commands.diff.row_results:RowDiffData",
    "builtin.diff.row_results:TableNoteData": "hasteward_commands.diff.row_results:TableNoteData",
    "builtin.diff.rows:RowDiffRequest": "hasteward_commands.diff.rows:RowDiffRequest",
    "builtin.export.request:ExportData": "hasteward_commands.export.request:ExportData",
    "builtin.export.request:ExportRequest": "hasteward_commands.export.request:ExportRequest",
    "builtin.fleet.retire:RetireData": "hasteward_commands.fleet.retire:RetireData",
    "builtin.fleet.retire:RetireRequest": "hasteward_commands.fleet.retire:RetireRequest",
    "builtin.fleet.retire:RetiredSeriesData": "hasteward_commands.fleet.retire:RetiredSeriesData",
    "builtin.init.request:InitData": "hasteward_commands.init.request:InitData",
    "builtin.init.request:InitRequest": "hasteward_commands.init.request:InitRequest",
    "builtin.keys.on_claim:KeyCall": "hasteward_commands.keys.pvc_keys:KeyCall",
    "builtin.keys.request:KeyChangeData": "hasteward_commands.keys.request:KeyChangeData",
    "builtin.keys.request:KeyData": "hasteward_commands.keys.request:KeyData",
    "builtin.keys.request:KeyListRequest": "hasteward_commands.keys.request:KeyListRequest",
    "builtin.keys.request:KeyRemoveRequest": "hasteward_commands.keys.request:KeyRemoveRequest",
    "builtin.keys.request:KeysData": "hasteward_commands.keys.request:KeysData",
    "builtin.ls.request:LsData": "hasteward_commands.ls.request:LsData",
    "builtin.ls.request:LsRequest": "hasteward_commands.ls.request:LsRequest",
    "builtin.prune.configured:ByHand": "hasteward_commands.prune.retention_sources:ByHand",
    "builtin.prune.configured:ConfiguredRetention": (
        "hasteward.domain.backups.retention_policy:ConfiguredRetention"
    ),
    "builtin.prune.request:PruneData": "hasteward_commands.prune.request:PruneData",
    "builtin.prune.request:PruneRequest": "hasteward_commands.prune.request:PruneRequest",
    "builtin.prune.request:PrunedData": "hasteward_commands.prune.request:PrunedData",
    "builtin.prune.request:PrunedLogsData": "hasteward_commands.prune.request:PrunedLogsData",
    "builtin.prune.request:RetentionInEffectData": "hasteward_commands.prune.request:RetentionInEffectData",
    "builtin.repair.request:RepairData": "hasteward_commands.repair.request:RepairData",
    "builtin.repair.request:RepairRequest": "hasteward_commands.repair.request:RepairRequest",
    "builtin.repair.request:SavedBranchData": "hasteward_commands.repair.request:SavedBranchData",
    "builtin.repair.request:SavedData": "hasteward_commands.repair.request:SavedData",
    "builtin.repair.request:TreatedData": "hasteward_commands.repair.request:TreatedData",
    "builtin.repositories.request:RepositoryData": "hasteward.app.output.repositories:RepositoryData",
    "builtin.repositories.request:_Look": "hasteward_commands.repositories.request:_Look",
    "builtin.restore.point_in_time:PointInTimeRequest": (
        "hasteward_commands.restore.point_in_time:PointInTimeRequest"
    ),
    "builtin.restore.request:PointInTimeData": "hasteward_commands.restore.request:PointInTimeData",
    "builtin.restore.request:RestoreData": "hasteward_commands.restore.request:RestoreData",
    "builtin.restore.request:RestoreRequest": "hasteward_commands.restore.request:RestoreRequest",
    "builtin.restore.request:SkippedObjectData": "hasteward_commands.restore.request:SkippedObjectData",
    "builtin.s3.request:RecoverData": "hasteward_s3.request:RecoverData",
    "builtin.s3.request:RecoverRequest": "hasteward_s3.request:RecoverRequest",
    "builtin.stats.request:ClusterStatsData": "hasteward_commands.stats.request:ClusterStatsData",
    "builtin.stats.request:SizeData": "hasteward_commands.stats.request:SizeData",
    "builtin.stats.request:StatsData": "hasteward_commands.stats.request:StatsData",
    "builtin.stats.request:StatsRequest": "hasteward_commands.stats.request:StatsRequest",
    "builtin.triage.request:BranchData": "hasteward_commands.triage.request:BranchData",
    "builtin.triage.request:DiagnosisData": "hasteward_commands.triage.request:DiagnosisData",
    "builtin.triage.request:MemberData": "hasteward_commands.triage.request:MemberData",
    "builtin.triage.request:TriageData": "hasteward_commands.triage.request:TriageData",
    "builtin.verify.native:NativeVerifyRequest": "hasteward_commands.verify.native:NativeVerifyRequest",
    "builtin.verify.request:LogReplayData": "hasteward_commands.verify.request:LogReplayData",
    "builtin.verify.request:ReplayVerdict": "hasteward_commands.verify.request:ReplayVerdict",
    "builtin.verify.request:SeriesDrillData": "hasteward_commands.verify.request:SeriesDrillData",
    "builtin.verify.request:VerifyData": "hasteward_commands.verify.request:VerifyData",
    "builtin.verify.request:VerifyRequest": "hasteward_commands.verify.request:VerifyRequest",
    "builtin.verify.saved_logs:LogReplayRequest": "hasteward_commands.verify.saved_logs:LogReplayRequest",
    "cli.corrections:BadUsage": "hasteward.cli.parsing.corrections:BadUsage",
    "domain.cluster:ClusterRef": "hasteward.domain.cluster:ClusterRef",
    "domain.contents:Item": "hasteward.domain.backups.contents:Item",
    "domain.errors:DependencyError": "hasteward.domain.errors:DependencyError",
    "domain.errors:ExitCode": "hasteward.domain.errors:ExitCode",
    "domain.errors:HastewardError": "hasteward.domain.errors:HastewardError",
    "domain.errors:Interrupted": "hasteward.domain.errors:Interrupted",
    "domain.errors:InvalidInput": "hasteward.domain.errors:InvalidInput",
    "domain.errors:PermissionDenied": "hasteward.domain.errors:PermissionDenied",
    "domain.errors:Refused": "hasteward.domain.errors:Refused",
    "domain.errors:RepositoryLocked": "hasteward.domain.errors:RepositoryLocked",
    "domain.errors:RepositoryMissing": "hasteward.domain.errors:RepositoryMissing",
    "domain.errors:RunFailed": "hasteward.domain.errors:RunFailed",
    "domain.errors:SourceLost": "hasteward.domain.errors:SourceLost",
    "domain.errors:Unproven": "hasteward.domain.errors:Unproven",
    "domain.errors:Untried": "hasteward.domain.errors:Untried",
    "domain.errors:WrongPassword": "hasteward.domain.errors:WrongPassword",
    "domain.events:PhaseStarted": "hasteward.domain.events:PhaseStarted",
    "domain.events:Planned": "hasteward.domain.events:Planned",
    "domain.events:Progress": "hasteward.domain.events:Progress",
    "domain.events:StepDone": "hasteward.domain.events:StepDone",
    "domain.events:Warned": "hasteward.domain.events:Warned",
    "domain.gaps:BackupGap": "hasteward.domain.snapshots.gaps:BackupGap",
    "domain.gaps:LostData": "hasteward.domain.snapshots.lost_data:LostData",
    "domain.plan:Plan": "hasteward.domain.plan:Plan",
    "domain.plan:Reversal": "hasteward.domain.plan:Reversal",
    "domain.plan:Step": "hasteward.domain.plan:Step",
    "domain.restic:ResticOptions": "hasteward.domain.restic_options:ResticOptions",
    "domain.retention_policy:Policy": "hasteward.domain.backups.retention_policy:Policy",
    "domain.selection:Selection": "hasteward.domain.snapshots.selection:Selection",
    "domain.snapshot:SnapshotFilter": "hasteward.domain.snapshots.listing:SnapshotFilter",
    "domain.space:Space": "hasteward.domain.backups.space:Space",
    "domain.tags:Snapshot": "hasteward.domain.snapshots.tags:Snapshot",
    "domain.tags:SnapshotTags": "hasteward.domain.snapshots.tags:SnapshotTags",
    "kit.workers:CancelledError": "hasteward.kit.processes.workers:CancelledError",
    "ports.context:Depth": "hasteward.ports.context:Depth",
    "ports.context:ExportOptions": "hasteward.ports.context:ExportOptions",
    "ports.context:RestoreOptions": "hasteward.ports.context:RestoreOptions",
    "ports.context:Tuning": "hasteward.ports.context:Tuning",
    "ports.drill:DrillOptions": "hasteward.ports.drill:DrillOptions",
    "ports.host:HostRef": "hasteward.ports.host:HostRef",
    "ports.keys:Key": "hasteward.ports.keys:Key",
    "ports.kubernetes:ApiConflict": "hasteward.ports.kubernetes:ApiConflict",
    "ports.kubernetes:ApiForbidden": "hasteward.ports.kubernetes:ApiForbidden",
    "ports.kubernetes:ApiNotFound": "hasteward.ports.kubernetes:ApiNotFound",
    "ports.kubernetes:ApiUnauthorized": "hasteward.ports.kubernetes:ApiUnauthorized",
    "ports.kubernetes:ApiUnavailable": "hasteward.ports.kubernetes:ApiUnavailable",
    "ports.kubernetes:StreamBroken": "hasteward.ports.kubernetes:StreamBroken",
    "ports.kubernetes:StreamStalled": "hasteward.ports.kubernetes:StreamStalled",
    "ports.recovery:RecoveryTarget": "hasteward.ports.recovery:RecoveryTarget",
    "ports.repository:RepositoryInfo": "hasteward.ports.repository:RepositoryInfo",
    "ports.request:Access": "hasteward.ports.request:Access",
    "ports.request:ClusterRequest": "hasteward.ports.request:ClusterRequest",
    "ports.request:Confirmation": "hasteward.ports.request:Confirmation",
    "ports.request:PasswordCommand": "hasteward.ports.request:PasswordCommand",
    "ports.request:PasswordFile": "hasteward.ports.request:PasswordFile",
    "ports.request:PasswordSecret": "hasteward.ports.request:PasswordSecret",
    "ports.request:PasswordText": "hasteward.ports.request:PasswordText",
    "ports.request:RepositoryRequest": "hasteward.ports.request:RepositoryRequest",
}
CLASS_PATHS = {f"hasteward.{name}": path for name, path in _TYPES.items()}
_FIXED_NAMES = {path: name for name, path in CLASS_PATHS.items()}


def wire_name(cls: type) -> str:
    """Return the name under which values of a class are sent.

    A plugin's request may hold any class. One without a fixed name goes by the path that it was released
    with.
    """
    fixed_name = _FIXED_NAMES.get(f"{cls.__module__}:{cls.__qualname__}")
    return fixed_name or released_name(cls)


def class_named(name: str, *, may_import_plugins: bool) -> type:
    """Return the class that a received name stands for.

    Importing a module runs its code. So without `may_import_plugins`, a module of a third party must be
    loaded already, and KeyError is raised otherwise.
    """
    module_name, _, class_name = CLASS_PATHS.get(name, name).partition(":")
    is_ours = module_name.startswith(("hasteward.", "hasteward_"))
    if is_ours or may_import_plugins:
        module = importlib.import_module(module_name)
    else:
        module = sys.modules[module_name]
    cls: type = getattr(module, class_name)
    return cls
