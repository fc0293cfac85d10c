"""Observers are notified of a run, and can affect it only by a veto."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import ObserverSpec, hookimpl
from hasteward.domain.errors import ExitCode, Refused
from hasteward.domain.events import PhaseStarted
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.pipelines.common.observers import Observers
from hasteward.plugins import observer

RUN = RunInfo("0123456789abcdef", "backup", datetime(2026, 1, 1, tzinfo=UTC), "toy", "db", "box")
DONE = RunOutcome(ExitCode.OK, 1.5)
PHASE = PhaseStarted("dump", "reading")
HOOKS = ("before_run", "run_started", "phase", "run_finished")


class Recorder(ObserverSpec):
    """Records the hook calls; `act` adds behaviour by hook name."""

    def __init__(self, **act: Callable[[], None]) -> None:
        self.heard: list[tuple[Any, ...]] = []
        self.threads: set[str] = set()
        self.alive: set[threading.Thread] = set()
        self._act = act

    def _note(self, hook: str, *said: Any) -> None:
        self.heard.append((hook, *said))
        self.threads.add(threading.current_thread().name)
        self.alive.add(threading.current_thread())
        self._act.get(hook, lambda: None)()

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        self._note("before_run", run)

    @hookimpl
    def run_started(self, run: RunInfo) -> None:
        self._note("run_started", run)

    @hookimpl
    def phase(self, run: RunInfo, event: PhaseStarted) -> None:
        self._note("phase", run, event)

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        self._note("run_finished", run, outcome)


class Terse(ObserverSpec):
    """Implements one hook, without any of its arguments."""

    def __init__(self) -> None:
        self.heard = 0

    @hookimpl
    def run_finished(self) -> None:
        self.heard += 1


def fail(error: BaseException) -> Callable[[], None]:
    def act() -> None:
        raise error

    return act


@pytest.fixture
def release() -> Iterator[threading.Event]:
    """An event that releases hung observers after the test."""
    event = threading.Event()
    yield event
    event.set()


@pytest.fixture
def warned() -> list[tuple[str, str]]:
    return []


@pytest.fixture
def watch(warned: list[tuple[str, str]]) -> Callable[..., Observers]:
    def made(*plugins: ObserverSpec, seconds: float = 20) -> Observers:
        found = [observer(f"recorder-{number}", one, seconds) for number, one in enumerate(plugins)]
        return Observers(found, RUN, lambda code, text: warned.append((code, text)))

    return made


def ended(recorder: Recorder) -> None:
    """Wait for the end of the observer's thread."""
    for thread in recorder.alive:
        thread.join(60)
        assert not thread.is_alive()


def whole_run(observers: Observers) -> None:
    observers.before_run()
    observers.phase(PHASE)
    observers.finished(DONE)


Watch = Callable[..., Observers]


def test_every_observer_hears_everything_in_order(watch: Watch, warned: list[tuple[str, str]]) -> None:
    recorders = Recorder(), Recorder()

    whole_run(watch(*recorders))

    for number, recorder in enumerate(recorders):
        assert recorder.heard == [
            ("before_run", RUN),
            ("run_started", RUN),
            ("phase", RUN, PHASE),
            ("run_finished", RUN, DONE),
        ]
        assert recorder.threads == {f"observer recorder-{number}"}, (
            "each in its own thread, never in the run's"
        )
    assert warned == []


def test_an_observer_may_leave_hooks_and_arguments_out(watch: Watch, warned: list[tuple[str, str]]) -> None:
    terse = Terse()

    whole_run(watch(terse))

    assert (terse.heard, warned) == (1, [])


def test_without_observers_no_thread_is_started(watch: Watch) -> None:
    before = threading.active_count()
    whole_run(watch())
    assert threading.active_count() == before


def test_a_veto_refuses_the_run_before_any_observer_sees_it_start(watch: Watch) -> None:
    veto = Refused("not on a Friday", hint="wait", code="audit.friday")
    first, second, third = Recorder(), Recorder(before_run=fail(veto)), Recorder()
    observers = watch(first, second, third)

    with pytest.raises(Refused) as caught:
        observers.before_run()
    observers.finished(DONE)

    assert caught.value is veto
    assert [hook for hook, *_ in first.heard] == ["before_run", "run_finished"]
    assert [hook for hook, *_ in second.heard] == ["before_run", "run_finished"]
    assert [hook for hook, *_ in third.heard] == ["run_finished"]


@pytest.mark.parametrize("hook", HOOKS)
@pytest.mark.parametrize("error", [ZeroDivisionError("by it"), SystemExit(3), KeyboardInterrupt()])
def test_an_observer_that_raises_brings_a_warning_and_no_more(
    hook: str, error: BaseException, watch: Watch, warned: list[tuple[str, str]]
) -> None:
    broken, well = Recorder(**{hook: fail(error)}), Recorder()

    whole_run(watch(broken, well))

    said = f"recorder-0: {hook}: {type(error).__name__}: {error}"
    assert warned == [("observer.failed", said)]
    assert [heard for heard, *_ in broken.heard] == list(HOOKS), "the next hook is called all the same"
    assert [heard for heard, *_ in well.heard] == list(HOOKS)


@pytest.mark.parametrize("hook", HOOKS[1:])
def test_only_before_run_may_veto(hook: str, watch: Watch, warned: list[tuple[str, str]]) -> None:
    whole_run(watch(Recorder(**{hook: fail(Refused("too late"))})))

    assert warned == [("observer.failed", f"recorder-0: {hook}: too late")]


@pytest.mark.parametrize("hook", HOOKS)
def test_an_observer_that_hangs_is_not_waited_for(
    hook: str, watch: Watch, warned: list[tuple[str, str]], release: threading.Event
) -> None:
    def hang() -> None:
        release.wait()

    hung = Recorder(**{hook: hang})
    well = Recorder()

    whole_run(watch(hung, well, seconds=0.3))

    waited_in = "before_run" if hook == "before_run" else "run_finished"
    text = f"recorder-0: {waited_in} did not finish within 0.3 s"
    assert warned == [("observer.silent", text)]
    assert [heard for heard, *_ in well.heard] == list(HOOKS)


def test_a_late_veto_is_ignored(
    watch: Watch, warned: list[tuple[str, str]], release: threading.Event
) -> None:
    def late() -> None:
        release.wait()
        raise Refused("no")

    observers = watch(Recorder(before_run=late), seconds=0.2)
    observers.before_run()
    release.set()
    observers.finished(DONE)

    assert [code for code, _ in warned] == ["observer.silent"]


def test_an_observer_that_fails_after_its_timeout_gives_no_second_warning(
    watch: Watch, warned: list[tuple[str, str]], release: threading.Event
) -> None:
    def late() -> None:
        release.wait()
        raise ZeroDivisionError

    recorder = Recorder(run_finished=late)
    observers = watch(recorder, seconds=0.2)
    observers.before_run()
    observers.finished(DONE)
    release.set()
    ended(recorder)

    assert [code for code, _ in warned] == ["observer.silent"]


def test_an_observer_that_timed_out_gets_no_more_calls(watch: Watch, release: threading.Event) -> None:
    def hang() -> None:
        release.wait()

    recorder = Recorder(before_run=hang)
    observers = watch(recorder, seconds=0.2)
    observers.before_run()
    release.set()
    observers.phase(PHASE)
    observers.finished(DONE)
    ended(recorder)

    assert [hook for hook, *_ in recorder.heard] == ["before_run"]


def test_the_threads_end_with_the_run(watch: Watch) -> None:
    recorder = Recorder()
    whole_run(watch(recorder))
    ended(recorder)


def test_hung_observers_are_waited_for_concurrently(
    watch: Watch, warned: list[tuple[str, str]], release: threading.Event, monkeypatch: pytest.MonkeyPatch
) -> None:
    def hang() -> None:
        release.wait()

    observers = watch(*(Recorder(run_finished=hang) for _ in range(6)), seconds=60)
    observers.before_run()
    # The time limit passes once, and then the clock stands still.
    readings = iter([0])
    clock = SimpleNamespace(monotonic=lambda: next(readings, 60))
    monkeypatch.setattr("hasteward.pipelines.common.observers.time", clock)
    observers.finished(DONE)
    assert [code for code, _ in warned] == ["observer.silent"] * 6


def test_the_run_does_not_wait_for_notifications(watch: Watch, release: threading.Event) -> None:
    def hang() -> None:
        release.wait()

    slow = Recorder(phase=hang)
    observers = watch(slow, seconds=3600)
    observers.before_run()
    for _ in range(3):
        observers.phase(PHASE)
    release.set()

    observers.finished(DONE)
    assert [heard for heard, *_ in slow.heard].count("phase") == 3


def test_a_misspelt_hook_is_no_observer() -> None:
    class Wrong(ObserverSpec):
        @hookimpl
        def run_startet(self, run: RunInfo) -> None:
            """A misspelt hook name."""

    with pytest.raises(Exception, match="run_startet"):
        observer("wrong", Wrong())


@pytest.mark.parametrize("trouble", ["fails", "hangs"])
def test_an_observer_that_must_approve_refuses_the_run_unless_it_has_returned(
    trouble: str, watch: Watch, release: threading.Event
) -> None:
    if trouble == "fails":
        recorder, seconds = Recorder(before_run=fail(OverflowError("too long"))), 20.0
    else:
        recorder, seconds = Recorder(before_run=release.wait), 0.01
    recorder.must_approve = True

    with pytest.raises(Refused, match="has failed or hangs"):
        watch(recorder, seconds=seconds).before_run()
