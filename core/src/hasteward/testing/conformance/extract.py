"""Tests of `extract`: captured files become a dump once, and nothing temporary is left."""

from __future__ import annotations

from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.snapshot import SnapshotEntry
from hasteward.pipelines.dump_choice import REASON
from hasteward.pipelines.extract import extract
from hasteward.plugins import Engine
from hasteward.testing.conformance.base import Attempt, Conformance, everything
from hasteward.testing.conformance.scratch import State, changes, created, state_of
from hasteward.testing.reporter import Approval
from hasteward.testing.world import World

#: unused here, but kept because they were released; `state_of` has taken their place
Key = tuple[str, str, str]
Touched = dict[Key, str]


class ExtractConformance(Conformance):
    """The hook `extract`, called through the operation that saves the dump."""

    def captured(self) -> World:
        """Create a `World` whose repository contains one proven capture of a member, and no
        other snapshot.
        """
        raise NotImplementedError(f"{type(self).__name__}.captured() must make a World")

    def _extract(self, engine: Engine, world: World) -> SnapshotEntry | None:
        (capture,) = [one for one in world.proven() if one.snapshot.tags.reason != REASON]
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
        assert sorted(one.snapshot.id for one in world.proven()) == sorted(
            [capture.snapshot.id, made.snapshot.id]
        )
        assert state_of(world) == before
        assert created(world, before) == []

    def test_a_dry_run_of_a_dump_of_files_creates_nothing_and_shows_the_plan(self) -> None:
        """The plan is the same as that of a real run."""
        engine = self.addressed(Capability.EXTRACT)
        dry, real = self.captured(), self.captured()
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
        honest = self.captured()
        before = state_of(honest)
        entry = self._extract(engine, honest)
        assert entry is not None
        whole = honest.repository.files[entry.snapshot.id]
        wrong: list[str] = []
        for each in everything(self.captured, partial(self._extract, engine), self.stride):
            each.world.next_run()
            wrong += [f"{each.fault}: {what}" for what in _wrong(each, before, whole)]
            made = self._extract(engine, each.world)
            if made is None or each.world.repository.files[made.snapshot.id] != whole:
                wrong.append(f"{each.fault}: the next run did not make the dump")

        assert wrong == []


def _wrong(each: Attempt, before: State, whole: bytes) -> list[str]:
    """What is wrong after an attempt."""
    world = each.world
    found = [each.wrong_end] if each.wrong_end else []
    dumps = [one.snapshot for one in world.proven() if one.snapshot.tags.reason == REASON]
    if any(world.repository.files[dump.id] != whole for dump in dumps):
        found.append("a dump counts that is not whole")
    if each.error is None and len(dumps) != 1:
        found.append(f"it was called made, and {len(dumps)} dumps count")
    return [*found, *changes(each, before)]
