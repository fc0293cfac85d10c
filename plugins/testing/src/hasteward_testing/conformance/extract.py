"""Tests of `extract`: captured files become a dump once, and nothing temporary is left."""

from __future__ import annotations

from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.pipelines.extract.run import extract
from hasteward.pipelines.snapshots.dump_choice import EXTRACT_REASON
from hasteward.plugins import Engine
from hasteward_testing.conformance.base import Attempt, Conformance, everything
from hasteward_testing.conformance.scratch import State, changes, created, state_of
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World


class ExtractConformance(Conformance):
    """The hook `extract`, called through the operation that saves the dump."""

    def captured(self) -> World:
        """Create a `World` whose only snapshot is a proven capture of a member's files."""
        raise NotImplementedError(f"{type(self).__name__}.captured() must make a World")

    def _extract(self, engine: Engine, world: World) -> SnapshotEntry | None:
        """Turn the world's only capture into a dump, and return the dump's entry; None in a dry run."""
        (capture,) = [entry for entry in world.proven() if entry.snapshot.tags.reason != EXTRACT_REASON]
        return extract(engine, world.context(), world.cluster, world.repository, capture)

    def test_a_dump_of_captured_files_is_proven_and_passes_for_no_newer_than_they_are(self) -> None:
        """The dump has the job and the time of the capture, is made only once, and changes neither members
        nor capture.
        """
        engine = self.addressed(Capability.EXTRACT)
        world = self.captured()
        (capture,) = world.proven()
        before = state_of(world)

        made = self._extract(engine, world)
        again = self._extract(engine, world)

        assert made is not None
        assert again is not None
        assert again.snapshot.id == made.snapshot.id
        assert made.proven
        tags = made.snapshot.tags
        assert (tags.job, made.snapshot.time) == (capture.snapshot.tags.job, capture.snapshot.time)
        assert tags.format == engine.layout(world.options).format
        assert sorted(entry.snapshot.id for entry in world.proven()) == sorted(
            [capture.snapshot.id, made.snapshot.id]
        )
        assert state_of(world) == before
        assert created(world, before) == []

    def test_a_dry_run_of_a_dump_of_files_creates_nothing_and_shows_the_plan(self) -> None:
        """A dry run changes nothing, and shows the same plan as a real run."""
        engine = self.addressed(Capability.EXTRACT)
        dry = self.captured()
        real = self.captured()
        dry.approval = Approval(answer=False)
        before = dry.picture()

        made = self._extract(engine, dry)
        self._extract(engine, real)

        assert made is None
        assert dry.picture() == before
        assert dry.kubernetes.writes == []
        assert dry.approval.plans == real.approval.plans
        assert [plan for plan in dry.approval.plans if plan.title and plan.steps]

    def test_a_dump_of_files_that_fails_or_is_killed_is_not_there_and_touches_no_member(self) -> None:
        """Every call fails once in every way, every stream is broken at several positions, and the process is
        killed before every call. Only complete dumps are proven. A pod is left only by a killed run, and has
        a deadline. The next run makes the dump.
        """
        engine = self.addressed(Capability.EXTRACT)
        faultless = self.captured()
        before = state_of(faultless)
        entry = self._extract(engine, faultless)
        assert entry is not None
        full_dump = faultless.repository.files[entry.snapshot.id]
        problems: list[str] = []
        for attempt in everything(self.captured, partial(self._extract, engine), self.stride):
            attempt.world.next_run()
            problems += [
                f"{attempt.fault}: {problem}" for problem in _problems_of(attempt, before, full_dump)
            ]
            made = self._extract(engine, attempt.world)
            if made is None or attempt.world.repository.files[made.snapshot.id] != full_dump:
                problems.append(f"{attempt.fault}: the next run did not make the dump")

        assert problems == []


def _problems_of(attempt: Attempt, before: State, full_dump: bytes) -> list[str]:
    """List what an attempt to extract did wrong: a bad ending, a wrong or missing dump, or side effects.

    `full_dump` is the dump that a run without faults makes.
    """
    world = attempt.world
    problems = [attempt.wrong_end] if attempt.wrong_end else []
    dumps = [entry.snapshot for entry in world.proven() if entry.snapshot.tags.reason == EXTRACT_REASON]
    if any(world.repository.files[dump.id] != full_dump for dump in dumps):
        problems.append("a dump counts that is not whole")
    if attempt.error is None and len(dumps) != 1:
        problems.append(f"it was called made, and {len(dumps)} dumps count")
    return [*problems, *changes(attempt, before)]
