"""hasteward: triage, repair, backup and restore of database clusters.

Engines and plugins are written with what is here, and tested with `hasteward.testing`:

```python
from hasteward import Capability, EngineInfo, EngineSpec, hookimpl
```

Engines and plugins import from nowhere else in core.
"""

from __future__ import annotations

import importlib
import sys
from typing import TYPE_CHECKING, Any

from hasteward.deprecated import RENAMED, Finder, NameFinder

# The one list of public names. Type checkers read it, `HOMES` is made from its text, and the reference has
# its order and its headings.
# isort: off
if TYPE_CHECKING:
    # Hooks
    from hasteward.hookspecs import hookimpl as hookimpl
    from hasteward.hookspecs import PluginSpec as PluginSpec
    from hasteward.hookspecs import ObserverSpec as ObserverSpec
    from hasteward.hookspecs import EngineSpec as EngineSpec

    # Describing an engine
    from hasteward.domain.capability import EngineInfo as EngineInfo
    from hasteward.domain.capability import Capability as Capability
    from hasteward.domain.capability import Supported as Supported
    from hasteward.domain.capability import Unsupported as Unsupported
    from hasteward.domain.capability import Right as Right
    from hasteward.domain.capability import DumpLayout as DumpLayout
    from hasteward.domain.capability import Feature as Feature

    # Options
    from hasteward.domain.option import OptionSpec as OptionSpec
    from hasteward.domain.option import Kind as Kind
    from hasteward.domain.option import Value as Value

    # What every hook works with
    from hasteward.ports.context import EngineContext as EngineContext
    from hasteward.domain.cluster import ClusterRef as ClusterRef
    from hasteward.domain.plan import Plan as Plan
    from hasteward.domain.plan import Step as Step
    from hasteward.domain.plan import Reversal as Reversal
    from hasteward.kit.notes import noted as noted
    from hasteward.domain.plan import outdated as outdated

    # The Kubernetes API
    from hasteward.ports.kubernetes import Resource as Resource
    from hasteward.ports.kubernetes import PODS as PODS
    from hasteward.ports.kubernetes import SECRETS as SECRETS
    from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS as PERSISTENT_VOLUME_CLAIMS
    from hasteward.ports.kubernetes import Json as Json
    from hasteward.ports.kubernetes import ApiNotFound as ApiNotFound
    from hasteward.ports.kubernetes import ApiForbidden as ApiForbidden
    from hasteward.ports.kubernetes import ApiConflict as ApiConflict

    # Running programs next to the database
    from hasteward.ports.host import Place as Place
    from hasteward.ports.kubernetes import PodRef as PodRef
    from hasteward.ports.host import HostRef as HostRef
    from hasteward.kit.streaming import capture as capture
    from hasteward.kit.streaming import Captured as Captured
    from hasteward.kit.streaming import capture_each as capture_each
    from hasteward.kit.streaming import Question as Question
    from hasteward.kit.answers import split_answers as split_answers
    from hasteward.kit.answers import Answer as Answer
    from hasteward.kit.reading import short as short
    from hasteward.kit.streaming import download as download
    from hasteward.kit.streaming import start_download as start_download
    from hasteward.kit.streaming import Download as Download
    from hasteward.kit.streaming import upload as upload
    from hasteward.streams.wrapper import FED_DESCRIPTOR as FED_DESCRIPTOR
    from hasteward.streams.proof import StreamProof as StreamProof
    from hasteward.streams.proof import Algorithm as Algorithm
    from hasteward.kit.coprocess import coprocess as coprocess
    from hasteward.kit.coprocess import Coprocess as Coprocess
    from hasteward.kit.orphans import end_orphans as end_orphans

    # Facts that may be unknown
    from hasteward.domain.reading import Reading as Reading
    from hasteward.domain.reading import Known as Known
    from hasteward.domain.reading import Absent as Absent
    from hasteward.domain.reading import Unread as Unread
    from hasteward.domain.reading import Forbidden as Forbidden
    from hasteward.kit.reading import attempt as attempt
    from hasteward.domain.reading import why_not as why_not

    # Triage
    from hasteward.domain.report import TriageReport as TriageReport
    from hasteward.domain.report import Authority as Authority
    from hasteward.domain.report import Assessment as Assessment
    from hasteward.domain.report import Health as Health
    from hasteward.domain.report import Remediation as Remediation
    from hasteward.domain.report import Branch as Branch
    from hasteward.domain.report import Diagnosis as Diagnosis
    from hasteward.domain.report import Severity as Severity
    from hasteward.domain.report import ForcedRelief as ForcedRelief
    from hasteward.ports.context import Depth as Depth

    # Backup
    from hasteward.ports.context import DumpOptions as DumpOptions
    from hasteward.domain.selection import Selection as Selection
    from hasteward.ports.context import DumpSink as DumpSink
    from hasteward.kit.sections import SectionWriter as SectionWriter
    from hasteward.kit.sections import require_end as require_end
    from hasteward.streams.proof import TAIL_BYTES as TAIL_BYTES
    from hasteward.ports.context import DumpProof as DumpProof
    from hasteward.domain.manifest import Section as Section
    from hasteward.domain.manifest import Manifest as Manifest
    from hasteward.domain.identity import Identity as Identity
    from hasteward.ports.context import TreeSink as TreeSink
    from hasteward.ports.context import NativeOutcome as NativeOutcome

    # Restore and export
    from hasteward.ports.context import RestoreOptions as RestoreOptions
    from hasteward.ports.context import RestoreSource as RestoreSource
    from hasteward.ports.context import SectionBytes as SectionBytes
    from hasteward.ports.tree import TreeSource as TreeSource
    from hasteward.domain.skipped import MAY_SKIP as MAY_SKIP
    from hasteward.domain.skipped import OBJECT_FAILED as OBJECT_FAILED
    from hasteward.domain.skipped import SkippedObject as SkippedObject
    from hasteward.ports.context import RestoreOutcome as RestoreOutcome
    from hasteward.kit.workers import Workers as Workers
    from hasteward.kit.workers import Piece as Piece
    from hasteward.kit.workers import Feed as Feed
    from hasteward.ports.context import ExportOptions as ExportOptions
    from hasteward.domain.contents import Contents as Contents
    from hasteward.domain.contents import Item as Item
    from hasteward.ports.tree import TreeNode as TreeNode

    # Undoing a restore
    from hasteward.ports.context import PutBack as PutBack
    from hasteward.domain.restores import Restores as Restores
    from hasteward.domain.restores import KeptBy as KeptBy
    from hasteward.domain.restores import last_restore as last_restore
    from hasteward.domain.share import ServerShare as ServerShare
    from hasteward.domain.share import RunSubject as RunSubject
    from hasteward.kit.lease import restores_on_lease as restores_on_lease
    from hasteward.kit.lease import record_on_lease as record_on_lease
    from hasteward.kit.lease import temporary_lease as temporary_lease
    from hasteward.domain.kept import KeptData as KeptData
    from hasteward.domain.kept import KeptKind as KeptKind
    from hasteward.domain.kept import require_listed as require_listed

    # Repair
    from hasteward.domain.repair import RepairRequest as RepairRequest
    from hasteward.domain.repair import Target as Target
    from hasteward.domain.repair import RepairPlan as RepairPlan
    from hasteward.domain.repair import Treatment as Treatment
    from hasteward.domain.repair import Act as Act
    from hasteward.domain.repair import CAPTURE as CAPTURE
    from hasteward.domain.repair import HOLD as HOLD
    from hasteward.domain.repair import RELEASE as RELEASE
    from hasteward.domain.repair import MANIFEST as MANIFEST
    from hasteward.ports.context import HealRequest as HealRequest
    from hasteward.ports.context import Direction as Direction
    from hasteward.ports.context import Captures as Captures
    from hasteward.kit.steps import walk as walk
    from hasteward.kit.steps import StepHandler as StepHandler
    from hasteward.kit.steps import Memo as Memo
    from hasteward.domain.repair import Record as Record
    from hasteward.domain.repair import Entry as Entry
    from hasteward.domain.repair import ActState as ActState

    # Helper pods
    from hasteward.kit.helperpod import helper_pod as helper_pod
    from hasteward.kit.helperpod import helper_pods as helper_pods
    from hasteward.kit.helperpod import Helper as Helper
    from hasteward.kit.helperpod import Mount as Mount
    from hasteward.kit.helperpod import SecretMount as SecretMount
    from hasteward.kit.helperpod import Scratch as Scratch
    from hasteward.kit.admission import Provisions as Provisions
    from hasteward.kit.quota import small_quotas as small_quotas
    from hasteward.kit.quota import SmallQuota as SmallQuota
    from hasteward.kit.helperpod import manifest as manifest
    from hasteward.kit.helperpod import start_helper as start_helper
    from hasteward.kit.helperpod import end_helper as end_helper
    from hasteward.kit.helperpod import is_helper as is_helper
    from hasteward.kit.capture_pod import capture_pod as capture_pod

    # Verifying a backup
    from hasteward.ports.drill import DrillOptions as DrillOptions
    from hasteward.ports.drill import ScratchServer as ScratchServer
    from hasteward.ports.drill import Rewording as Rewording
    from hasteward.ports.drill import Inventory as Inventory
    from hasteward.domain.inventory import DumpObject as DumpObject
    from hasteward.kit.drill import ServerKind as ServerKind
    from hasteward.kit.drill import on_this_machine as on_this_machine
    from hasteward.kit.drill import in_a_pod as in_a_pod
    from hasteward.kit.drill import helper_like as helper_like
    from hasteward.kit.scratch import ScratchLocation as ScratchLocation
    from hasteward.kit.scratch import scratch_folder as scratch_folder
    from hasteward.kit.scratch import like_scratch as like_scratch
    from hasteward.kit.scratch import require_scratch_space as require_scratch_space
    from hasteward.kit.kept_scratch import keep_scratch as keep_scratch
    from hasteward.kit.kept_scratch import scratch_command as scratch_command
    from hasteward.kit.kept_scratch import kept_scratch as kept_scratch
    from hasteward.kit.kept_scratch import discard_scratch as discard_scratch

    # Finding and checking clusters
    from hasteward.kit.clusters import list_clusters as list_clusters
    from hasteward.ports.discovery import FoundCluster as FoundCluster
    from hasteward.ports.discovery import ClusterObject as ClusterObject
    from hasteward.ports.discovery import LocalCluster as LocalCluster
    from hasteward.ports.discovery import NamedCluster as NamedCluster
    from hasteward.domain.container import Container as Container
    from hasteward.domain.container import ContainerUse as ContainerUse
    from hasteward.domain.check import Check as Check
    from hasteward.domain.check import Verdict as Verdict
    from hasteward.kit.programs import check_programs as check_programs

    # Commands
    from hasteward.hookspecs import CommandSpec as CommandSpec
    from hasteward.cli.command import Command as Command
    from hasteward.cli.command import Argument as Argument
    from hasteward.cli.shared import CLUSTER as CLUSTER
    from hasteward.cli.shared import REPOSITORY as REPOSITORY
    from hasteward.cli.shared import DRY_RUN as DRY_RUN
    from hasteward.cli.shared import YES as YES
    from hasteward.cli.inputs import Inputs as Inputs
    from hasteward.ports.request import ClusterRequest as ClusterRequest
    from hasteward.ports.request import RepositoryRequest as RepositoryRequest
    from hasteward.ports.request import Access as Access
    from hasteward.cli.clusters import named_clusters as named_clusters
    from hasteward.cli.command import Work as Work
    from hasteward.app.execution import Execution as Execution
    from hasteward.app.document import Result as Result
    from hasteward.app.results import PlanData as PlanData

    # Events and observers
    from hasteward.domain.events import PhaseStarted as PhaseStarted
    from hasteward.domain.events import StepDone as StepDone
    from hasteward.domain.events import Progress as Progress
    from hasteward.domain.events import Warned as Warned
    from hasteward.domain.events import Gap as Gap
    from hasteward.domain.run import RunInfo as RunInfo
    from hasteward.domain.run import RunOutcome as RunOutcome
    from hasteward.domain.run import RunPart as RunPart
    from hasteward.app.news import Message as Message
    from hasteward.builtin.runs.records import Runs as Runs
    from hasteward.builtin.runs.records import RunRecord as RunRecord
    from hasteward.builtin.hosts.jobs.listing import scheduled_jobs as scheduled_jobs
    from hasteward.builtin.hosts.jobs.listing import ScheduledJob as ScheduledJob

    # Retention, repositories and status
    from hasteward.app.results import ClusterData as ClusterData
    from hasteward.domain.retention_policy import ConfiguredRetention as ConfiguredRetention
    from hasteward.domain.retention_policy import Policy as Policy
    from hasteward.ports.protection import StoreProtection as StoreProtection
    from hasteward.builtin.repositories.request import NamedRepository as NamedRepository
    from hasteward.builtin.repositories.request import RepositoryData as RepositoryData
    from hasteward.builtin.status.promises import BrokenData as BrokenData
    from hasteward.builtin.status.promises import ClusterPolicyData as ClusterPolicyData
    from hasteward.builtin.status.promises import Promises as Promises
    from hasteward.builtin.fleet.contents import Listings as Listings
    from hasteward.scheduling.evidence import Evidence as Evidence
    from hasteward.scheduling.evidence import FailedRun as FailedRun
    from hasteward.scheduling.evidence import Obstacle as Obstacle
    from hasteward.scheduling.evidence import Scheduled as Scheduled
    from hasteward.scheduling.evidence import Uncovered as Uncovered

    # Errors
    from hasteward.domain.errors import HastewardError as HastewardError
    from hasteward.domain.errors import ExitCode as ExitCode
    from hasteward.domain.errors import InvalidInput as InvalidInput
    from hasteward.domain.errors import DependencyError as DependencyError
    from hasteward.domain.errors import PermissionDenied as PermissionDenied
    from hasteward.domain.errors import Refused as Refused
    from hasteward.domain.errors import RunFailed as RunFailed
    from hasteward.domain.errors import Unproven as Unproven
    from hasteward.domain.errors import SourceLost as SourceLost
    from hasteward.domain.errors import Untried as Untried
    from hasteward.domain.errors import Held as Held
    from hasteward.domain.errors import Overtaken as Overtaken

    # Point-in-time recovery
    from hasteward.ports.recovery import RecoveryOptions as RecoveryOptions
    from hasteward.ports.recovery import RecoveryTarget as RecoveryTarget
    from hasteward.domain.moment import parse_moment as parse_moment
    from hasteward.ports.recovery import PlannedRecovery as PlannedRecovery
    from hasteward.ports.recovery import RecoveredServer as RecoveredServer
    from hasteward.ports.recovery import LastCommit as LastCommit
    from hasteward.ports.recovery import KeptServer as KeptServer
    from hasteward.ports.recovery import RecoveryWindow as RecoveryWindow
    from hasteward.ports.recovery import LoggedChange as LoggedChange

    # Comparing rows
    from hasteward.ports.comparison import CompareOptions as CompareOptions
    from hasteward.ports.comparison import RowComparison as RowComparison
    from hasteward.ports.comparison import ComparedTable as ComparedTable
    from hasteward.ports.comparison import RowCounts as RowCounts
    from hasteward.ports.comparison import TableNote as TableNote

    # Text and small files
    from hasteward.cli.paint import Paint as Paint
    from hasteward.cli.human import dry_run as dry_run
    from hasteward.cli.render.prometheus import gauge as gauge
    from hasteward.cli.suggested import pasteable as pasteable
    from hasteward.domain.units import size as size
    from hasteward.domain.units import some_of as some_of
    from hasteward.kit.small_file import read_small as read_small
    from hasteward.domain.saved import text_of as text_of
    from hasteward.domain.saved import NotText as NotText

    # Older forms
    from hasteward.config.setting import Setting as Setting
    from hasteward.ports.command import CommandContext as CommandContext
    from hasteward.ports.command import CommandOutcome as CommandOutcome
# isort: on

#: The version of hasteward, as a string.
__version__ = "0.2.1"

sys.meta_path[:] = [NameFinder(), *sys.meta_path, Finder()]


def _homes(file: str) -> dict[str, str]:
    """Read a list of imports like the one above without running it. `ast` would slow down every start."""
    source = __spec__.loader.get_data(file).decode()  # type: ignore[union-attr]  # files and zips have it
    imports = (line.split() for line in source.splitlines() if line.startswith("    from hasteward."))
    return {name: module.removeprefix("hasteward.") for _, module, _, _, _, name in imports}


#: the module below this one that each name is from
HOMES = _homes(__file__)
_OLD_NAMES = [old.rpartition(".")[2] for old in RENAMED if old.count(".") == 1]
__all__ = ["__version__", *HOMES, *_OLD_NAMES]  # noqa: PLE0604 - strings, made from the lists above


def __getattr__(name: str) -> Any:
    """Load a name when it is asked for: ``hasteward --version`` needs none of them."""
    if renamed := RENAMED.get(f"{__name__}.{name}"):
        name = renamed.rpartition(".")[2]
    if name not in HOMES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    found = getattr(importlib.import_module(f"hasteward.{HOMES[name]}"), name)
    globals()[name] = found
    return found
