"""Tests of `native`: the backup is requested once, and every later error names it."""

from __future__ import annotations

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError
from hasteward.plugins import Engine
from hasteward.ports.kubernetes import LEASES
from hasteward_commands.backup.native import NativeResult, native_backup
from hasteward_testing.conformance.base import Conformance, everything
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World

Key = tuple[str, ...]


class NativeConformance(Conformance):
    """The hook `native`. In `world()`, an operator must carry out the backups that are requested."""

    def native_backups(self, world: World) -> set[Key]:
        """Return a key for each object that may be a backup; a key's last item is the object's name.

        By default these are all API objects but the Lease. Override this if backups are not API objects.
        """
        # the Lease stays after every run
        return {key for key in world.kubernetes.objects if key[0] != LEASES.title}

    def _run_native_backup(self, engine: Engine, world: World) -> NativeResult:
        return native_backup(engine, world.context(), world.cluster)

    def test_a_native_backup_is_complete_when_it_is_told_and_nothing_else_has_changed(self) -> None:
        """There is one new object, with the returned name, and nothing was written to the repository."""
        engine = self.addressed(Capability.NATIVE)
        world = self.world()
        before = self.native_backups(world)

        outcome = self._run_native_backup(engine, world).outcome

        assert not outcome.planned_only
        assert outcome.method
        assert [key[-1] for key in self.native_backups(world) - before] == [outcome.name]
        assert world.repository.listed == []

    def test_a_dry_run_of_a_native_backup_asks_for_nothing_and_shows_the_plan(self) -> None:
        """A dry run changes nothing, and shows the same plan as a real run."""
        engine = self.addressed(Capability.NATIVE)
        dry = self.world()
        real = self.world()
        dry.approval = Approval(answer=False)
        before = dry.picture()

        result = self._run_native_backup(engine, dry)
        self._run_native_backup(engine, real)

        assert result.outcome.planned_only
        assert dry.picture() == before
        assert dry.kubernetes.writes == []
        assert dry.approval.plans == real.approval.plans
        assert [plan for plan in dry.approval.plans if plan.title and plan.steps]

    def test_a_native_backup_that_fails_or_is_killed_was_asked_for_once_and_is_named(self) -> None:
        """Every call fails once in every way, and the process is killed before every call. No backup is
        requested twice, later errors name the object, and the next run succeeds.
        """
        engine = self.addressed(Capability.NATIVE)
        before = self.native_backups(self.world())
        problems: list[str] = []
        for attempt in everything(
            self.world, lambda world: self._run_native_backup(engine, world), self.stride
        ):
            if attempt.wrong_end:
                problems.append(attempt.wrong_end)
            requested = [key[-1] for key in self.native_backups(attempt.world) - before]
            if len(requested) > 1 or (attempt.error is None and not requested):
                problems.append(f"{attempt.fault}: asked for {requested}")
            if isinstance(attempt.error, HastewardError):
                text = f"{attempt.error.message} {attempt.error.hint}"
                problems += [
                    f"{attempt.fault}: {name} is not named" for name in requested if name not in text
                ]
            attempt.world.next_run()
            if not self._run_native_backup(engine, attempt.world).outcome.name:
                problems.append(f"{attempt.fault}: the next run did not work")

        assert problems == []
