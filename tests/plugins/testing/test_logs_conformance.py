"""The toy engine passes the conformance tests of `logs`, and faulty engines do not."""

from __future__ import annotations

import pytest

from hasteward import ClusterRef, EngineContext, HastewardError, Refused, hookimpl
from hasteward.testing import HEALTHY, LogsConformance, ToyEngine, ToyWorld, World
from hasteward_testing.toy.log_source import ToyLogSource
from hasteward_testing.toy.logging_engine import LoggingToyEngine


class TestToyLogs(LogsConformance):
    engine = LoggingToyEngine()

    def world(self, state: str = HEALTHY) -> World:
        return ToyWorld(state).with_logs()


class Hasty(LoggingToyEngine):
    """Takes a server that does not answer for one without a log."""

    @hookimpl
    def logs(self, context: EngineContext, cluster: ClusterRef, member: str) -> ToyLogSource:
        try:
            return super().logs(context, cluster, member)
        except HastewardError as error:
            raise Refused("the server keeps no log", code="recovery.off") from error


def test_an_engine_that_takes_a_failure_for_a_break_fails() -> None:
    conformance = TestToyLogs()
    conformance.engine = Hasty()
    with pytest.raises(AssertionError, match="the server keeps no log"):
        conformance.test_a_log_that_could_not_be_read_is_no_break()


def test_an_engine_without_the_hook_is_skipped() -> None:
    conformance = LogsConformance()
    conformance.engine = ToyEngine()
    with pytest.raises(pytest.skip.Exception, match="saves no logs"):
        conformance.saving_logs()
