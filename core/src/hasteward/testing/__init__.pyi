# The one list of public names. Type checkers read it, and `Facade` imports each name on its first use.
# The API reference has its order and its headings.
# isort: skip_file

# Conformance tests
from .conformance import EngineConformance as EngineConformance
from .conformance import HEALTHY as HEALTHY
from .conformance import InfoConformance as InfoConformance
from .conformance import TriageConformance as TriageConformance
from .conformance import DumpConformance as DumpConformance
from .conformance import RestoreConformance as RestoreConformance
from .conformance import ElsewhereConformance as ElsewhereConformance
from .conformance import HealConformance as HealConformance
from .conformance import NativeConformance as NativeConformance
from .conformance import ExtractConformance as ExtractConformance
from .conformance import ComparisonConformance as ComparisonConformance
from .conformance import SequenceConformance as SequenceConformance
from .conformance import StopConformance as StopConformance
from .conformance import IdentifyConformance as IdentifyConformance
from .conformance import LogsConformance as LogsConformance
from .conformance import DrillConformance as DrillConformance
from .conformance import DiscoverConformance as DiscoverConformance
from .conformance import ChecksConformance as ChecksConformance
from .conformance import ViaConformance as ViaConformance

# A cluster to test on
from .world import World as World
from .world import Picture as Picture
from .entry import load_engine as load_engine
from .entry import FakeEntryPoint as FakeEntryPoint

# Fakes
from .kubernetes import FakeKubernetes as FakeKubernetes
from .host import FakeHost as FakeHost
from .streams import Program as Program
from .streams import Result as Result
from .real_programs import RealPrograms as RealPrograms
from .real_programs import ScratchPods as ScratchPods
from .repository import FakeRepository as FakeRepository
from .clock import VirtualClock as VirtualClock
from .reporter import RecordingReporter as RecordingReporter
from .reporter import Approval as Approval

# Faults
from .faults import FailNth as FailNth
from .faults import FAILURES as FAILURES
from .faults import KillNth as KillNth
from .faults import Killed as Killed
from .streams import StreamFault as StreamFault
from .streams import Loss as Loss

# The toy engine
from .toy import ToyWorld as ToyWorld
from .toy import ToyEngine as ToyEngine
from .toy import ToyServers as ToyServers
