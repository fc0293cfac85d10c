"""The fixed names under which core's types cross to and from the Job that mounts a PVC.

The other side may be another release, so a name never changes. The names look like import paths because
releases up to 985aa077 import them. When a class moves, change only the right side of its row.
"""

from __future__ import annotations

import importlib
import sys

from hasteward.deprecated import released_name

#: fixed name -> ``module:name`` of the class; both without the prefix ``hasteward.``
_TYPES = {
    "app.clusters:Search": "app.clusters:Search",
    "app.contributed:ContributedData": "app.plugin_command:ContributedData",
    "app.contributed:ContributedRequest": "app.plugin_command:ContributedRequest",
    "app.gaps:GapData": "app.output.gaps:GapData",
    "app.listing:FindSnapshot": "app.storage.snapshots:FindSnapshot",
    "app.listing:ListSnapshots": "app.storage.snapshots:ListSnapshots",
    "app.opening:Opening": "app.storage.open_request:Opening",
    "app.results:ClusterData": "app.output.results:ClusterData",
    "app.results:ErrorData": "app.output.results:ErrorData",
    "app.results:PlanData": "app.output.results:PlanData",
    "app.results:StepData": "app.output.results:StepData",
    "app.space:Measuring": "app.storage.space:Measuring",
    "builtin.accept.request:AcceptData": "builtin.accept.request:AcceptData",
    "builtin.accept.request:AcceptRequest": "builtin.accept.request:AcceptRequest",
    "builtin.accept.request:AcceptedData": "builtin.accept.request:AcceptedData",
    "builtin.accept.request:ReadGaps": "builtin.accept.request:ReadGaps",
    "builtin.accept.request:RecordAcceptance": "builtin.accept.request:RecordAcceptance",
    "builtin.backup.request:BackupData": "builtin.backup.request:BackupData",
    "builtin.backup.request:BackupRequest": "builtin.backup.request:BackupRequest",
    "builtin.backup.request:ContinuedBackup": "builtin.backup.request:ContinuedBackup",
    "builtin.backup.request:NativeData": "builtin.backup.request:NativeData",
    "builtin.backups.request:BackupsData": "builtin.backups.request:BackupsData",
    "builtin.backups.request:BackupsRequest": "builtin.backups.request:BackupsRequest",
    "builtin.backups.request:SnapshotData": "builtin.backups.request:SnapshotData",
    "builtin.check.request:CheckRequest": "builtin.check.request:CheckRequest",
    "builtin.check.request:ClusterBackupsData": "builtin.check.request:ClusterBackupsData",
    "builtin.check.request:DamagedBackupData": "builtin.check.request:DamagedBackupData",
    "builtin.check.request:RepositoryCheckData": "builtin.check.request:RepositoryCheckData",
    "builtin.check.request:ShareData": "builtin.check.request:ShareData",
    "builtin.claims.messages:Detail": "app.relay:Detail",
    "builtin.claims.messages:Done": "builtin.operator.claims.messages:Done",
    "builtin.claims.messages:Frame": "builtin.operator.claims.messages:Frame",
    "builtin.claims.messages:Hidden": "app.relay:Hidden",
    "builtin.claims.messages:Order": "builtin.operator.claims.messages:Order",
    "builtin.claims.messages:Question": "builtin.operator.claims.messages:PlanQuestion",
    "builtin.claims.messages:Reply": "builtin.operator.claims.messages:Reply",
    "builtin.claims.messages:Stop": "builtin.operator.claims.messages:Stop",
    "builtin.copy.request:CopyData": "builtin.copy.request:CopyData",
    "builtin.copy.request:CopyRequest": "builtin.copy.request:CopyRequest",
    "builtin.copy.request:CopyTargetData": "builtin.copy.request:CopyTargetData",
    "builtin.diff.request:ChangeData": "builtin.diff.request:ChangeData",
    "builtin.diff.request:ComparedData": "builtin.diff.request:ComparedData",
    "builtin.diff.request:DiffData": "builtin.diff.request:DiffData",
    "builtin.diff.request:DiffRequest": "builtin.diff.request:DiffRequest",
    "builtin.diff.request:FileData": "builtin.diff.request:FileData",
    "builtin.diff.row_results:ComparedDatabaseData": "builtin.diff.row_results:ComparedDatabaseData",
    "builtin.diff.row_results:ComparedSnapshotData": "builtin.diff.row_results:ComparedSnapshotData",
    "builtin.diff.row_results:ComparedTableData": "builtin.diff.row_results:ComparedTableData",
    "builtin.diff.row_results:RowCommandsData": "builtin.diff.row_results:RowCommandsData",
    "builtin.diff.row_results:RowCountsData": "builtin.diff.row_results:RowCountsData",
    "builtin.diff.row_results:RowDiffData": "builtin.diff.row_results:RowDiffData",
    "builtin.diff.row_results:TableNoteData": "builtin.diff.row_results:TableNoteData",
    "builtin.diff.rows:RowDiffRequest": "builtin.diff.rows:RowDiffRequest",
    "builtin.export.request:ExportData": "builtin.export.request:ExportData",
    "builtin.export.request:ExportRequest": "builtin.export.request:ExportRequest",
    "builtin.fleet.retire:RetireData": "builtin.fleet.retire:RetireData",
    "builtin.fleet.retire:RetireRequest": "builtin.fleet.retire:RetireRequest",
    "builtin.fleet.retire:RetiredSeriesData": "builtin.fleet.retire:RetiredSeriesData",
    "builtin.init.request:InitData": "builtin.init.request:InitData",
    "builtin.init.request:InitRequest": "builtin.init.request:InitRequest",
    "builtin.keys.on_claim:KeyCall": "builtin.keys.pvc_keys:KeyCall",
    "builtin.keys.request:KeyChangeData": "builtin.keys.request:KeyChangeData",
    "builtin.keys.request:KeyData": "builtin.keys.request:KeyData",
    "builtin.keys.request:KeyListRequest": "builtin.keys.request:KeyListRequest",
    "builtin.keys.request:KeyRemoveRequest": "builtin.keys.request:KeyRemoveRequest",
    "builtin.keys.request:KeysData": "builtin.keys.request:KeysData",
    "builtin.ls.request:LsData": "builtin.ls.request:LsData",
    "builtin.ls.request:LsRequest": "builtin.ls.request:LsRequest",
    "builtin.prune.configured:ByHand": "builtin.prune.retention_sources:ByHand",
    "builtin.prune.configured:ConfiguredRetention": "domain.backups.retention_policy:ConfiguredRetention",
    "builtin.prune.request:PruneData": "builtin.prune.request:PruneData",
    "builtin.prune.request:PruneRequest": "builtin.prune.request:PruneRequest",
    "builtin.prune.request:PrunedData": "builtin.prune.request:PrunedData",
    "builtin.prune.request:RetentionInEffectData": "builtin.prune.request:RetentionInEffectData",
    "builtin.repair.request:RepairData": "builtin.repair.request:RepairData",
    "builtin.repair.request:RepairRequest": "builtin.repair.request:RepairRequest",
    "builtin.repair.request:SavedBranchData": "builtin.repair.request:SavedBranchData",
    "builtin.repair.request:SavedData": "builtin.repair.request:SavedData",
    "builtin.repair.request:TreatedData": "builtin.repair.request:TreatedData",
    "builtin.repositories.request:RepositoryData": "builtin.repositories.request:RepositoryData",
    "builtin.repositories.request:_Look": "builtin.repositories.request:_Look",
    "builtin.restore.point_in_time:PointInTimeRequest": "builtin.restore.point_in_time:PointInTimeRequest",
    "builtin.restore.request:PointInTimeData": "builtin.restore.request:PointInTimeData",
    "builtin.restore.request:RestoreData": "builtin.restore.request:RestoreData",
    "builtin.restore.request:RestoreRequest": "builtin.restore.request:RestoreRequest",
    "builtin.restore.request:SkippedObjectData": "builtin.restore.request:SkippedObjectData",
    "builtin.s3.request:RecoverData": "builtin.s3.request:RecoverData",
    "builtin.s3.request:RecoverRequest": "builtin.s3.request:RecoverRequest",
    "builtin.stats.request:ClusterStatsData": "builtin.stats.request:ClusterStatsData",
    "builtin.stats.request:SizeData": "builtin.stats.request:SizeData",
    "builtin.stats.request:StatsData": "builtin.stats.request:StatsData",
    "builtin.stats.request:StatsRequest": "builtin.stats.request:StatsRequest",
    "builtin.triage.request:BranchData": "builtin.triage.request:BranchData",
    "builtin.triage.request:DiagnosisData": "builtin.triage.request:DiagnosisData",
    "builtin.triage.request:MemberData": "builtin.triage.request:MemberData",
    "builtin.triage.request:TriageData": "builtin.triage.request:TriageData",
    "builtin.verify.native:NativeVerifyRequest": "builtin.verify.native:NativeVerifyRequest",
    "builtin.verify.request:SeriesDrillData": "builtin.verify.request:SeriesDrillData",
    "builtin.verify.request:VerifyData": "builtin.verify.request:VerifyData",
    "builtin.verify.request:VerifyRequest": "builtin.verify.request:VerifyRequest",
    "cli.corrections:BadUsage": "cli.parsing.corrections:BadUsage",
    "domain.cluster:ClusterRef": "domain.cluster:ClusterRef",
    "domain.contents:Item": "domain.backups.contents:Item",
    "domain.errors:DependencyError": "domain.errors:DependencyError",
    "domain.errors:ExitCode": "domain.errors:ExitCode",
    "domain.errors:HastewardError": "domain.errors:HastewardError",
    "domain.errors:Interrupted": "domain.errors:Interrupted",
    "domain.errors:InvalidInput": "domain.errors:InvalidInput",
    "domain.errors:PermissionDenied": "domain.errors:PermissionDenied",
    "domain.errors:Refused": "domain.errors:Refused",
    "domain.errors:RepositoryLocked": "domain.errors:RepositoryLocked",
    "domain.errors:RepositoryMissing": "domain.errors:RepositoryMissing",
    "domain.errors:RunFailed": "domain.errors:RunFailed",
    "domain.errors:SourceLost": "domain.errors:SourceLost",
    "domain.errors:Unproven": "domain.errors:Unproven",
    "domain.errors:Untried": "domain.errors:Untried",
    "domain.errors:WrongPassword": "domain.errors:WrongPassword",
    "domain.events:PhaseStarted": "domain.events:PhaseStarted",
    "domain.events:Planned": "domain.events:Planned",
    "domain.events:Progress": "domain.events:Progress",
    "domain.events:StepDone": "domain.events:StepDone",
    "domain.events:Warned": "domain.events:Warned",
    "domain.gaps:BackupGap": "domain.snapshots.gaps:BackupGap",
    "domain.plan:Plan": "domain.plan:Plan",
    "domain.plan:Reversal": "domain.plan:Reversal",
    "domain.plan:Step": "domain.plan:Step",
    "domain.restic:ResticOptions": "domain.restic_options:ResticOptions",
    "domain.retention_policy:Policy": "domain.backups.retention_policy:Policy",
    "domain.selection:Selection": "domain.snapshots.selection:Selection",
    "domain.snapshot:SnapshotFilter": "domain.snapshots.listing:SnapshotFilter",
    "domain.space:Space": "domain.backups.space:Space",
    "domain.tags:Snapshot": "domain.snapshots.tags:Snapshot",
    "domain.tags:SnapshotTags": "domain.snapshots.tags:SnapshotTags",
    "kit.workers:CancelledError": "kit.processes.workers:CancelledError",
    "ports.context:Depth": "ports.context:Depth",
    "ports.context:ExportOptions": "ports.context:ExportOptions",
    "ports.context:RestoreOptions": "ports.context:RestoreOptions",
    "ports.context:Tuning": "ports.context:Tuning",
    "ports.drill:DrillOptions": "ports.drill:DrillOptions",
    "ports.host:HostRef": "ports.host:HostRef",
    "ports.keys:Key": "ports.keys:Key",
    "ports.kubernetes:ApiConflict": "ports.kubernetes:ApiConflict",
    "ports.kubernetes:ApiForbidden": "ports.kubernetes:ApiForbidden",
    "ports.kubernetes:ApiNotFound": "ports.kubernetes:ApiNotFound",
    "ports.kubernetes:ApiUnauthorized": "ports.kubernetes:ApiUnauthorized",
    "ports.kubernetes:ApiUnavailable": "ports.kubernetes:ApiUnavailable",
    "ports.kubernetes:StreamBroken": "ports.kubernetes:StreamBroken",
    "ports.kubernetes:StreamStalled": "ports.kubernetes:StreamStalled",
    "ports.recovery:RecoveryTarget": "ports.recovery:RecoveryTarget",
    "ports.repository:RepositoryInfo": "ports.repository:RepositoryInfo",
    "ports.request:Access": "ports.request:Access",
    "ports.request:ClusterRequest": "ports.request:ClusterRequest",
    "ports.request:Confirmation": "ports.request:Confirmation",
    "ports.request:PasswordCommand": "ports.request:PasswordCommand",
    "ports.request:PasswordFile": "ports.request:PasswordFile",
    "ports.request:PasswordSecret": "ports.request:PasswordSecret",
    "ports.request:PasswordText": "ports.request:PasswordText",
    "ports.request:RepositoryRequest": "ports.request:RepositoryRequest",
}
CLASS_PATHS = {f"hasteward.{name}": f"hasteward.{path}" for name, path in _TYPES.items()}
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
