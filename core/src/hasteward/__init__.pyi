# The one list of public names. Type checkers read it, and `Facade` imports each name on its first use.
# The API reference has its order and its headings.
# isort: skip_file

# A simple engine
from hasteward_kit.simple.engine import SimpleEngine as SimpleEngine
from hasteward_kit.simple.definition import EngineDefinition as EngineDefinition
from .domain.option import OptionSpec as OptionSpec
from .domain.option import Kind as Kind

# Every engine
from hasteward_kit.contract import EngineSpec as EngineSpec
from .hookspecs import hookimpl as hookimpl
from .domain.capability import EngineInfo as EngineInfo
from .domain.capability import Capability as Capability
from .domain.capability import Unsupported as Unsupported
from .domain.capability import Right as Right
from .ports.context import EngineContext as EngineContext
from .domain.cluster import ClusterRef as ClusterRef
from .domain.plan import Plan as Plan
from .domain.plan import Step as Step
from .domain.plan import GivenUp as GivenUp
from .domain.plan import Reversal as Reversal
from .domain.errors import HastewardError as HastewardError
from .domain.errors import InvalidInput as InvalidInput
from .domain.errors import ProgramMissing as ProgramMissing
from .domain.errors import Refused as Refused
from .domain.errors import RunFailed as RunFailed

# Reaching the database
from .ports.host import Place as Place
from .ports.kubernetes import PodRef as PodRef
from .ports.kubernetes import PODS as PODS
from .ports.kubernetes import Json as Json
from hasteward_kit.processes.questions import capture as capture
from hasteward_kit.processes.streaming import upload as upload
from hasteward_kit.domain.disk_reserve import reserve_of as reserve_of
from .streams.proof import Algorithm as Algorithm

# Dump and restore
from .ports.context import DumpOptions as DumpOptions
from .ports.context import DumpSink as DumpSink
from hasteward_kit.processes.sections import SectionWriter as SectionWriter
from .ports.context import DumpProof as DumpProof
from .ports.context import RestoreOptions as RestoreOptions
from .ports.context import RestoreSource as RestoreSource
from .ports.context import ChecksumMatch as ChecksumMatch
from .ports.context import RestoreOutcome as RestoreOutcome

# Triage and heal
from .domain.reading import Reading as Reading
from .domain.reading import Known as Known
from .domain.reading import Absent as Absent
from .domain.reading import Unread as Unread
from .domain.report import TriageReport as TriageReport
from .domain.report import Authority as Authority
from .domain.report import Assessment as Assessment
from .domain.report import Health as Health
from .domain.report import Remediation as Remediation
from .domain.repair import Target as Target
from .domain.repair import RepairPlan as RepairPlan
from .domain.repair import Treatment as Treatment
from .domain.repair import Act as Act
from .ports.context import HealRequest as HealRequest
from hasteward_kit.repair.steps import walk as walk
from hasteward_kit.repair.steps import StepHandler as StepHandler
from .domain.repair import Record as Record
from .domain.errors import Overtaken as Overtaken

# Hooks of other plugins
from hasteward_kit.contract import PluginSpec as PluginSpec
from hasteward_kit.contract import ObserverSpec as ObserverSpec
from .hookspecs import hookspec as hookspec
from .plugins.registry import Plugins as Plugins
from .plugins.engine import Engine as Engine

# Features and options of an engine
from .domain.capability import Supported as Supported
from .domain.capability import DumpLayout as DumpLayout
from .domain.capability import Feature as Feature
from .domain.option import Value as Value

# More on plans
from hasteward_kit.notes import noted as noted
from .domain.plan import outdated as outdated

# The Kubernetes API
from .ports.kubernetes import Resource as Resource
from .ports.kubernetes import SECRETS as SECRETS
from .ports.kubernetes import PERSISTENT_VOLUME_CLAIMS as PERSISTENT_VOLUME_CLAIMS
from .ports.kubernetes import ApiNotFound as ApiNotFound
from .ports.kubernetes import ApiForbidden as ApiForbidden
from .ports.kubernetes import ApiConflict as ApiConflict
from hasteward_kubernetes.updates import compare_and_swap as compare_and_swap
from .domain.kubernetes_objects import find_condition as find_condition
from .domain.kubernetes_objects import claims_of as claims_of
from .domain.kubernetes_objects import claims_in_use as claims_in_use
from .domain.kubernetes_objects import parse_timestamp as parse_timestamp
from .domain.kubernetes_objects import seconds_since as seconds_since
from hasteward_kubernetes.domain.quota import parse_quantity as parse_quantity
from hasteward_kubernetes.domain.quota import scale_quantity as scale_quantity

# Running programs next to the database
from .ports.host import HostRef as HostRef
from .ports.host import located as located
from hasteward_kit.processes.questions import Captured as Captured
from hasteward_kit.processes.questions import capture_each as capture_each
from hasteward_kit.processes.questions import Question as Question
from hasteward_kit.processes.answers import split_answers as split_answers
from hasteward_kit.processes.answers import Answer as Answer
from .ports.reading import short as short
from hasteward_kit.processes.streaming import download as download
from hasteward_kit.processes.streaming import start_download as start_download
from hasteward_kit.processes.streaming import Download as Download
from hasteward_kit.streams.wrapper import FED_DESCRIPTOR as FED_DESCRIPTOR
from .streams.proof import StreamProof as StreamProof
from hasteward_kit.processes.coprocess import coprocess as coprocess
from hasteward_kit.processes.coprocess import Coprocess as Coprocess
from hasteward_kit.processes.orphans import end_orphans as end_orphans

# Facts that may be unknown
from .domain.reading import Forbidden as Forbidden
from .ports.reading import attempt as attempt
from .pipelines.common.waiting import Wait as Wait
from .domain.reading import why_not as why_not

# More on triage
from .domain.report import Branch as Branch
from .domain.report import Diagnosis as Diagnosis
from .domain.report import Severity as Severity
from .domain.report import ForcedRelief as ForcedRelief
from .ports.context import Depth as Depth

# More on backups
from .domain.snapshots.selection import Selection as Selection
from hasteward_kit.processes.sections import require_end as require_end
from .streams.proof import TAIL_BYTES as TAIL_BYTES
from .domain.snapshots.manifest import Section as Section
from .domain.snapshots.manifest import Manifest as Manifest
from .domain.snapshots.branch import BranchPosition as BranchPosition
from .domain.snapshots.identity import Identity as Identity
from .ports.context import TreeNode as TreeNode
from .ports.context import TreeSink as TreeSink
from .ports.context import NativeOutcome as NativeOutcome

# The look at a server
from hasteward_kit.domain.server_look import ServerLook as ServerLook
from .domain.server_states import ServerState as ServerState
from .domain.server_states import DataOperation as DataOperation

# More on restore and export
from .ports.context import SectionBytes as SectionBytes
from .ports.tree import TreeSource as TreeSource
from hasteward_kit.domain.access import AccessEvidence as AccessEvidence
from hasteward_kit.domain.access import AccessVerdict as AccessVerdict
from hasteward_kit.domain.access import AccountRights as AccountRights
from hasteward_kit.domain.access import decide_access as decide_access
from .domain.lacks import Lack as Lack
from .domain.lacks import LackKind as LackKind
from .domain.restore.skipped_objects import MAY_SKIP as MAY_SKIP
from .domain.restore.skipped_objects import OBJECT_FAILED as OBJECT_FAILED
from .domain.restore.skipped_objects import SkippedObject as SkippedObject
from hasteward_kit.processes.workers import Workers as Workers
from hasteward_kit.processes.workers import Piece as Piece
from hasteward_kit.processes.workers import Feed as Feed
from .ports.context import ExportOptions as ExportOptions
from .domain.backups.contents import Contents as Contents
from .domain.recovery.survival import LiveData as LiveData
from .domain.snapshots.lost_data import LostData as LostData
from .domain.backups.contents import Item as Item

# Undoing a restore
from .ports.context import PutBack as PutBack
from hasteward_kit.domain.restore_history import Restores as Restores
from hasteward_kit.domain.restore_history import KeptBy as KeptBy
from .domain.plan import EarlierRestores as EarlierRestores
from hasteward_kit.domain.restore_history import last_restore as last_restore
from .domain.restore.server_share import ServerShare as ServerShare
from .domain.restore.server_share import RunSubject as RunSubject
from hasteward_kit.lease_history import restores_on_lease as restores_on_lease
from hasteward_kit.lease_history import record_on_lease as record_on_lease
from hasteward_kubernetes.lease import temporary_lease as temporary_lease
from hasteward_kit.domain.kept_data import KeptData as KeptData
from hasteward_kit.domain.kept_data import KeptKind as KeptKind
from hasteward_kit.domain.kept_data import require_listed as require_listed

# More on repair
from .domain.repair import RepairRequest as RepairRequest
from .domain.repair import CAPTURE as CAPTURE
from .domain.repair import HOLD as HOLD
from .domain.repair import RELEASE as RELEASE
from .domain.repair import MANIFEST as MANIFEST
from .domain.repair import RECREATED as RECREATED
from hasteward_kubernetes.recreation import delete_pod as delete_pod
from hasteward_kubernetes.recreation import require_recreation as require_recreation
from hasteward_kubernetes.domain.recreation import why_not_recreated as why_not_recreated
from hasteward_kubernetes.domain.recreation import NotRecreated as NotRecreated
from .ports.context import Direction as Direction
from .ports.context import Captures as Captures
from hasteward_kit.repair.steps import Memo as Memo
from hasteward_kit.repair.watched_captures import watched_captures as watched_captures
from .domain.repair import Entry as Entry
from .domain.repair import ActState as ActState

# Members that do not start
from hasteward_kubernetes.workload import explain_members as explain_members
from hasteward_kubernetes.domain.stateful_sets import FindingIds as FindingIds
from hasteward_kubernetes.workload import read_workload as read_workload
from hasteward_kubernetes.domain.holdups import Workload as Workload
from hasteward_kubernetes.domain.holdups import Holdup as Holdup
from hasteward_kubernetes.domain.holdups import HoldupKind as HoldupKind
from hasteward_kubernetes.domain.holdups import with_findings as with_findings
from hasteward_kubernetes.domain.holdups import with_changes as with_changes

# Helper pods
from hasteward_kubernetes.helper_pods import helper_pod as helper_pod
from hasteward_kubernetes.helper_pods import helper_pods as helper_pods
from hasteward_kubernetes.helper_pods import Helper as Helper
from hasteward_kubernetes.helper_pods import Mount as Mount
from hasteward_kubernetes.helper_pods import SecretMount as SecretMount
from hasteward_kubernetes.helper_pods import Scratch as Scratch
from hasteward_kubernetes.admission import Provisions as Provisions
from hasteward_kubernetes.quota import small_quotas as small_quotas
from hasteward_kubernetes.domain.quota import SmallQuota as SmallQuota
from hasteward_kubernetes.helper_pods import manifest as manifest
from hasteward_kubernetes.helper_pods import start_helper as start_helper
from hasteward_kubernetes.helper_pods import end_helper as end_helper
from hasteward_kubernetes.helper_pods import is_helper as is_helper
from hasteward_kubernetes.admission import BESIDE_MEMBER as BESIDE_MEMBER
from .pipelines.common.helper_failures import helper_failure as helper_failure
from hasteward_kubernetes.trial_pods import require_helpers as require_helpers
from hasteward_kit.scratch.capture_pod import capture_pod as capture_pod

# Verifying a backup
from hasteward_kit.scratch.port import DrillOptions as DrillOptions
from hasteward_kit.scratch.port import ScratchServer as ScratchServer
from hasteward_kit.scratch.port import Rewording as Rewording
from hasteward_kit.scratch.port import Inventory as Inventory
from hasteward_kit.domain.inventory import DumpObject as DumpObject
from hasteward_kit.scratch.drill import ServerKind as ServerKind
from hasteward_kit.scratch.drill import on_this_machine as on_this_machine
from hasteward_kit.scratch.drill import in_a_pod as in_a_pod
from hasteward_kit.scratch.drill import ScratchPod as ScratchPod
from hasteward_kit.scratch.drill import helper_like as helper_like
from hasteward_kit.scratch.foreign import DumpFile as DumpFile
from hasteward_kit.scratch.foreign import ForeignDump as ForeignDump
from hasteward_kit.scratch.foreign import is_foreign as is_foreign
from hasteward_kit.scratch.foreign import cut_dump as cut_dump
from hasteward_kit.scratch.foreign import not_loaded as not_loaded
from hasteward_kit.scratch.folder import ScratchLocation as ScratchLocation
from hasteward_kit.scratch.folder import scratch_folder as scratch_folder
from hasteward_kit.scratch.folder import like_scratch as like_scratch
from hasteward_kit.scratch.folder import require_scratch_space as require_scratch_space
from hasteward_kit.scratch.network import warn_of_network as warn_of_network
from hasteward_kit.scratch.shell import SERVER_FUNCTIONS as SERVER_FUNCTIONS
from hasteward_kit.scratch.kept_servers import keep_scratch as keep_scratch
from hasteward_kit.scratch.kept_servers import scratch_command as scratch_command
from hasteward_kit.scratch.kept_servers import kept_scratch as kept_scratch
from hasteward_kit.scratch.kept_servers import discard_scratch as discard_scratch

# Finding and checking clusters
from hasteward_kubernetes.discovery import list_clusters as list_clusters
from .ports.discovery import FoundCluster as FoundCluster
from .ports.discovery import ClusterObject as ClusterObject
from .ports.discovery import LocalCluster as LocalCluster
from .ports.discovery import NamedCluster as NamedCluster
from .domain.hosts.container import Container as Container
from .domain.hosts.container import ContainerUse as ContainerUse
from .domain.check import Check as Check
from .domain.check import CheckStatus as CheckStatus
from hasteward_kit.processes.programs import check_programs as check_programs

# Commands
from .hookspecs import CommandSpec as CommandSpec
from .cli.command import Command as Command
from .cli.command import Argument as Argument
from .cli.shared import CLUSTER as CLUSTER
from .cli.shared import REPOSITORY as REPOSITORY
from .cli.shared import DRY_RUN as DRY_RUN
from .cli.shared import YES as YES
from .cli.inputs import Inputs as Inputs
from .ports.request import ClusterRequest as ClusterRequest
from .ports.request import RepositoryRequest as RepositoryRequest
from .ports.request import Access as Access
from hasteward.cli.cluster_tables import named_clusters as named_clusters
from .cli.command import Work as Work
from .app.execution import Execution as Execution
from .app.output.document import Result as Result
from .app.output.results import PlanData as PlanData

# Events and observers
from .domain.events import PhaseStarted as PhaseStarted
from .domain.events import StepDone as StepDone
from .domain.events import Progress as Progress
from .domain.events import Warned as Warned
from .domain.events import Gap as Gap
from .domain.run import RunInfo as RunInfo
from .domain.run import RunOutcome as RunOutcome
from .domain.run import RunPart as RunPart
from hasteward_monitoring.notifications import Message as Message
from hasteward_commands.runs.records import Runs as Runs
from hasteward_commands.runs.records import RunRecord as RunRecord
from hasteward_hosts.jobs.listing import scheduled_jobs as scheduled_jobs
from hasteward_hosts.jobs.listing import ScheduledJob as ScheduledJob

# Retention, repositories and status
from .app.output.results import ClusterData as ClusterData
from .domain.backups.retention_policy import ConfiguredRetention as ConfiguredRetention
from .domain.backups.retention_policy import Policy as Policy
from hasteward_commands.protection_port import StoreProtection as StoreProtection
from hasteward_commands.repositories.results import NamedRepository as NamedRepository
from hasteward_commands.repositories.results import RepositoryData as RepositoryData
from hasteward_monitoring.promises import BrokenData as BrokenData
from hasteward_monitoring.promises import ClusterPolicyData as ClusterPolicyData
from hasteward_monitoring.promises import Promises as Promises
from hasteward_monitoring.listings import Listings as Listings
from hasteward_monitoring.scheduling.evidence import Evidence as Evidence
from hasteward_monitoring.scheduling.evidence import FailedRun as FailedRun
from hasteward_monitoring.scheduling.evidence import Obstacle as Obstacle
from hasteward_monitoring.scheduling.evidence import Scheduled as Scheduled
from hasteward_monitoring.scheduling.evidence import Uncovered as Uncovered

# More errors
from .domain.errors import ExitCode as ExitCode
from .domain.errors import DependencyError as DependencyError
from .domain.errors import PermissionDenied as PermissionDenied
from .domain.errors import Unproven as Unproven
from .domain.errors import SourceLost as SourceLost
from .domain.lost_connection import ConnectionLost as ConnectionLost
from .domain.errors import Untried as Untried
from .domain.errors import Held as Held

# Point-in-time recovery
from hasteward_pitr.port import RecoveryOptions as RecoveryOptions
from hasteward_pitr.port import RecoveryTarget as RecoveryTarget
from .domain.moment import parse_moment as parse_moment
from hasteward_pitr.port import PlannedRecovery as PlannedRecovery
from hasteward_pitr.port import RecoveredServer as RecoveredServer
from hasteward_pitr.port import LastCommit as LastCommit
from hasteward_pitr.port import KeptServer as KeptServer
from hasteward_pitr.port import RecoveryWindow as RecoveryWindow
from hasteward_pitr.port import LoggedChange as LoggedChange

# Saving logs
from .ports.logs import LogSource as LogSource
from hasteward_pitr.port import BaseBackupSource as BaseBackupSource
from .domain.snapshots.log_pieces import LoggedSwap as LoggedSwap
from .domain.snapshots.log_pieces import LogPosition as LogPosition
from .domain.snapshots.log_pieces import LogRange as LogRange
from .ports.logs import LogBreak as LogBreak
from .ports.logs import LogEvidence as LogEvidence
from hasteward_pitr.log_setup import LogAdvice as LogAdvice
from hasteward_pitr.log_setup import LogJob as LogJob
from .ports.logs import SavedChain as SavedChain
from .ports.logs import SavedRange as SavedRange

# Comparing rows
from hasteward_commands.diff.port import CompareOptions as CompareOptions
from hasteward_commands.diff.port import RowComparison as RowComparison
from hasteward_commands.diff.port import ComparedTable as ComparedTable
from hasteward_commands.diff.port import RowCounts as RowCounts
from hasteward_commands.diff.port import TableNote as TableNote

# Suggested commands
from .domain.suggestion import Suggestion as Suggestion
from .domain.suggestion import ShellCommand as ShellCommand
from .domain.suggestion import kubectl as kubectl
from .domain.suggestion import Hint as Hint
from .domain.suggestion import Flags as Flags
from .domain.suggestion import Placeholder as Placeholder
from .domain.suggestion import Syntax as Syntax
from .domain.suggestion import with_flags as with_flags
from .domain.suggestion import suggestions_in as suggestions_in
from .cli.suggestions import pasteable as pasteable
from .cli.render.plain_hints import read_command as read_command

# Text and small files
from .cli.paint import Paint as Paint
from .cli.common_text import dry_run as dry_run
from hasteward_monitoring.prometheus import gauge as gauge
from .domain.units import size as size
from .domain.units import rounded_size as rounded_size
from .domain.units import short_age as short_age
from .domain.units import counted as counted
from .domain.units import some_of as some_of
from .adapters.small_file import read_small as read_small
from hasteward_kit.machine import identify_machine as identify_machine
from .adapters.fstab import unmounted_volume as unmounted_volume
from .domain.text import text_of as text_of
from .domain.text import NotText as NotText

# Older forms
from .config.setting import Setting as Setting
from .ports.command import CommandContext as CommandContext
from .ports.command import CommandOutcome as CommandOutcome
from .ports.context import Order as Order
from hasteward_kit.scratch.folder import Quarters as Quarters
from hasteward_kit.domain.inventory import Thing as Thing
from .domain.check import Verdict as Verdict

#: The version of hasteward, as a string.
__version__: str
