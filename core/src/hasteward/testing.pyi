# The one list of public names. Type checkers read it, and `Facade` imports each name on its first use.
# The API reference has its order and its headings.
# isort: skip_file

# Conformance tests
from hasteward_testing.conformance import EngineConformance as EngineConformance
from hasteward_testing.conformance import HEALTHY as HEALTHY
from hasteward_testing.conformance import InfoConformance as InfoConformance
from hasteward_testing.conformance import TriageConformance as TriageConformance
from hasteward_testing.conformance import DumpConformance as DumpConformance
from hasteward_testing.conformance import RestoreConformance as RestoreConformance
from hasteward_testing.conformance import ElsewhereConformance as ElsewhereConformance
from hasteward_testing.conformance import HealConformance as HealConformance
from hasteward_testing.conformance import NativeConformance as NativeConformance
from hasteward_testing.conformance import ExtractConformance as ExtractConformance
from hasteward_testing.conformance import ComparisonConformance as ComparisonConformance
from hasteward_testing.conformance import SequenceConformance as SequenceConformance
from hasteward_testing.conformance import StopConformance as StopConformance
from hasteward_testing.conformance import IdentifyConformance as IdentifyConformance
from hasteward_testing.conformance import LogsConformance as LogsConformance
from hasteward_testing.conformance import DrillConformance as DrillConformance
from hasteward_testing.conformance import DiscoverConformance as DiscoverConformance
from hasteward_testing.conformance import ChecksConformance as ChecksConformance
from hasteward_testing.conformance import ViaConformance as ViaConformance

# A cluster to test on
from hasteward_testing.world import World as World
from hasteward_testing.world import Picture as Picture
from hasteward_testing.entry import load_engine as load_engine
from hasteward_testing.entry import FakeEntryPoint as FakeEntryPoint

# Fakes
from hasteward_testing.kubernetes import FakeKubernetes as FakeKubernetes
from hasteward_testing.host import FakeHost as FakeHost
from hasteward_testing.streams import Program as Program
from hasteward_testing.streams import Result as Result
from hasteward_testing.real_programs import RealPrograms as RealPrograms
from hasteward_testing.real_programs import ScratchPods as ScratchPods
from hasteward_testing.repository import FakeRepository as FakeRepository
from hasteward_testing.clock import VirtualClock as VirtualClock
from hasteward_testing.reporter import RecordingReporter as RecordingReporter
from hasteward_testing.reporter import Approval as Approval

# Faults
from hasteward_testing.faults import FailNth as FailNth
from hasteward_testing.faults import FAILURES as FAILURES
from hasteward_testing.faults import KillNth as KillNth
from hasteward_testing.faults import Killed as Killed
from hasteward_testing.streams import StreamFault as StreamFault
from hasteward_testing.streams import Loss as Loss

# The toy engine
from hasteward_testing.toy import ToyWorld as ToyWorld
from hasteward_testing.toy import ToyEngine as ToyEngine
from hasteward_testing.toy import ToyServers as ToyServers
