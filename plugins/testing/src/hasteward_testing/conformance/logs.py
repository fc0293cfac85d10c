"""Tests of `logs`: the saved log goes on without a hole, and a failed read never means a break."""

from __future__ import annotations

import io

import pytest

from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.plugins import Engine
from hasteward_pitr.logs.run import LogsOptions, LogsResult, save_logs
from hasteward_testing.conformance.base import Conformance, failed_calls, lost_streams
from hasteward_testing.world import World


class LogsConformance(Conformance):
    """The hook `logs`. The server of `world()` must log the change that `World.damage` makes."""

    def saving_logs(self) -> Engine:
        """Return the engine. Skips the test if it does not implement `logs`."""
        engine = self.addressed()
        if not engine.supports("logs"):
            pytest.skip(f"{engine.info.name} saves no logs")
        return engine

    def with_unsaved_change(self, engine: Engine) -> World:
        """Return a world with a backup, saved logs, and a change that was made after them."""
        world = self.world()
        world.backup(engine)
        _save(engine, world)
        world.damage()
        return world

    def test_each_change_is_saved_once_and_the_server_is_only_read(self) -> None:
        """The log continues the backup and each saved range, so that no run finds a break."""
        engine = self.saving_logs()
        world = self.with_unsaved_change(engine)
        before = world.essence()

        first = _save(engine, world)
        second = _save(engine, world)

        assert (first.broken, second.broken) == (None, None)
        assert first.size > 0
        assert second.size == 0
        assert world.essence() == before

    def test_the_log_can_be_read_in_the_smallest_pieces(self) -> None:
        """Each range begins where it was asked for, is not empty, and has a seam that `check` accepts."""
        engine = self.saving_logs()
        world = self.with_unsaved_change(engine)
        (chain,) = log_chains(world.repository.listed)
        source = engine.hooks.logs(context=world.context(), cluster=world.cluster, member=chain.last.member)
        start = chain.last.base.position
        last = None
        while start.offset < source.sizes[start.file]:
            last = source.read(start, 1, last, io.BytesIO())
            assert (last.file, last.start) == start
            assert last.start < last.end <= source.sizes[start.file]
            assert source.check(last, source.until) is None
            start = start._replace(offset=last.end)

    def test_a_log_that_could_not_be_read_is_no_break(self) -> None:
        """After any failure, the next run continues the chain. A recorded break would end it for good."""
        engine = self.saving_logs()
        problems = []
        for sweep in (failed_calls, lost_streams):
            for attempt in sweep(
                lambda: self.with_unsaved_change(engine), lambda world: _save(engine, world)
            ):
                attempt.world.next_run()
                if broken := _save(engine, attempt.world).broken:
                    problems.append(f"{attempt.fault}: {broken.reason}")
        assert problems == []


def _save(engine: Engine, world: World) -> LogsResult:
    return save_logs(engine, world.context(), world.cluster, world.repository, LogsOptions())
