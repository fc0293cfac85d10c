"""Run every stage that has not passed yet, in a clone of the newest commit, and print the table of all.

A shard or a sweep goes on with the cases that have failed or have not run. The exit status is 0 if the
selected stages have passed, 1 if not, and 2 if the run could not begin.
"""

from __future__ import annotations

import argparse
import fcntl
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import IO

from whole_run.record import DamagedRecordError, Record, Result
from whole_run.stages import Stage, all_stages

#: the lines of a failed stage's log that are printed; pytest's summary is at the end
SHOWN_LINES = 30
#: These would select fewer or other tests than the table says.
NARROWING_VARIABLES = (
    "PYTEST_ADDOPTS",
    "PYTEST_ARGS",
    "SWEEP",
    "SEQUENCE_PROGRAM",
    "MAKEFLAGS",
    "PYTHONPATH",
)


class RefusalError(Exception):
    """The run cannot begin."""


def git(folder: Path, *arguments: str) -> str:
    try:
        return subprocess.check_output(["git", *arguments], cwd=folder, text=True).strip()
    except subprocess.CalledProcessError as error:
        raise RefusalError(f"`git {arguments[0]}` has failed in {folder}") from error


class Runner:
    """Runs stages in a clone. So a recorded commit is what was tested, whatever is edited meanwhile."""

    def __init__(self, root: Path, folder: Path, lock: IO[str]) -> None:
        self._root = root
        self._lock = lock
        self._process: subprocess.Popen[bytes] | None = None
        self.checkout = folder / "checkout"
        self.commit = git(root, "rev-parse", "--short", "HEAD")
        self.is_interrupted = False

    def check_out(self) -> None:
        self.checkout.mkdir(exist_ok=True)
        git(self.checkout, "init", "--quiet")
        git(self.checkout, "fetch", "--quiet", str(self._root), "HEAD")
        git(self.checkout, "checkout", "--quiet", "--force", "-B", "tested", "FETCH_HEAD")
        git(self.checkout, "clean", "--quiet", "--force", "-d")

    def interrupt(self, *_: object) -> None:
        """Pass any signal on as Ctrl-C, on which pytest stops the servers of its tests."""
        self.is_interrupted = True
        if self._process is not None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGINT)

    def attempt(self, stage: Stage, record: Record) -> None:
        if record.progress(stage.name).result == Result.NOT_RUN:
            # Cases that have outlived their record would count as passed at this commit, with this sample.
            record.forget(stage.name)
        record.drop_unfinished_line(stage.name)
        progress = record.progress(stage.name)
        if stage.pytest_arguments is None:
            progress.commits = []
            progress.seconds = 0
        if self.commit not in progress.commits:
            progress.commits.append(self.commit)
        progress.result = Result.BEGUN
        record.save()

        started = time.monotonic()
        with record.log_file(stage.name).open("a", encoding="utf-8") as log:
            commands = (["tools/setup"], stage.argv(record.cases_file(stage.name)))
            has_passed = all(self._succeeds(argv, log) for argv in commands)
        progress.seconds += time.monotonic() - started
        if self.is_interrupted:
            progress.result = Result.INTERRUPTED
        else:
            progress.result = Result.PASSED if has_passed else Result.FAILED
        record.count_cases(stage.name)
        record.save()

    def _succeeds(self, argv: list[str], log: IO[str]) -> bool:
        if self.is_interrupted:
            return False
        print(f"== {self.commit}: {' '.join(argv)}", file=log, flush=True)
        self._process = subprocess.Popen(
            argv,
            cwd=self.checkout,
            env=self._environment(),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            # If this process is killed, the lock lasts as long as the command that uses the clone.
            pass_fds=[self._lock.fileno()],
        )
        status = self._process.wait()
        self._process = None
        return status == 0

    def _environment(self) -> dict[str, str]:
        environment = {name: value for name, value in os.environ.items() if name not in NARROWING_VARIABLES}
        # The clone must not find the programs of the checkout that is being edited.
        folders = [folder for folder in os.get_exec_path() if not Path(folder).is_relative_to(self._root)]
        return environment | {"PATH": os.pathsep.join(folders), "PYTHONUNBUFFERED": "1"}


def select(stages: list[Stage], names: list[str]) -> list[Stage]:
    """Return the named stages in the order of the names, or all stages if there is no name."""
    selected = []
    for name in names:
        named = [stage for stage in stages if stage.is_named(name)]
        if not named:
            known = " ".join(stage.name for stage in stages)
            raise RefusalError(f"no stage is called {name!r}; there are: {known}")
        selected += named
    return list(dict.fromkeys(selected or stages))


def choose_seed(record: Record, *, begins_anew: bool) -> int:
    wanted = os.environ.get("SEED")
    if wanted and not wanted.isdecimal():
        raise RefusalError(f"SEED is a number, not {wanted!r}")
    if record.seed is None or begins_anew:
        return int(wanted or time.time())
    if wanted and int(wanted) != record.seed:
        raise RefusalError(
            f"this run began with SEED={record.seed}; for another seed, begin anew: ALL_ARGS=--again"
        )
    return record.seed


def run(runner: Runner, record: Record, stages: list[Stage]) -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, runner.interrupt)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as it is under nohup
        signal.signal(signal.SIGHUP, runner.interrupt)
    for stage in stages:
        if runner.is_interrupted or record.progress(stage.name).result == Result.PASSED:
            continue
        log_file = record.log_file(stage.name)
        print(f"== {stage.name} at {runner.commit}; its output goes to {log_file}", flush=True)
        runner.attempt(stage, record)
        if record.progress(stage.name).result == Result.FAILED:
            lines = log_file.read_text(encoding="utf-8", errors="replace").splitlines()
            print(*lines[-SHOWN_LINES:], sep="\n", flush=True)


def report(record: Record, stages: list[Stage], selected: list[Stage]) -> int:
    """Print the table, and return the exit status."""
    unfinished = [stage for stage in stages if record.progress(stage.name).result != Result.PASSED]
    print(record.table(stage.name for stage in stages))
    seed = "" if record.seed is None else f", with SEED={record.seed}"
    print(f"{len(stages) - len(unfinished)} of {len(stages)} stages have passed{seed}")
    if unfinished:
        print("`make test-all` goes on with the others")
    return 1 if set(unfinished) & set(selected) else 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="make test-all ALL_ARGS=", description=__doc__)
    parser.add_argument("stages", nargs="*", help="only these, such as shard-3, sweep-galera or demo")
    actions = parser.add_mutually_exclusive_group()
    actions.add_argument("--again", action="store_true", help="first forget what these stages have done")
    actions.add_argument("--table", action="store_true", help="run nothing; works beside a run")
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    root = Path(git(Path.cwd(), "rev-parse", "--show-toplevel"))
    folder = root / ".make" / "all"
    folder.mkdir(parents=True, exist_ok=True)
    if arguments.table:
        stages = all_stages(root, seed=0)
        return report(Record(folder), stages, select(stages, arguments.stages))

    with (folder / "lock").open("w", encoding="utf-8") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise RefusalError(
                "another run, or a test of it, is still running; see ALL_ARGS=--table"
            ) from None
        record = Record(folder)
        seed = choose_seed(record, begins_anew=arguments.again and not arguments.stages)
        runner = Runner(root, folder, lock)
        runner.check_out()
        stages = all_stages(runner.checkout, seed)
        selected = select(stages, arguments.stages)
        if git(root, "status", "--porcelain"):
            print(f"Changes that are not committed are left out: this tests {runner.commit}.", flush=True)
        if arguments.again:
            for stage in selected:
                record.forget(stage.name)
        record.seed = seed
        run(runner, record, selected)
    return report(record, stages, selected)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (RefusalError, DamagedRecordError) as error:
        print(f"test-all: {error}", file=sys.stderr)
        sys.exit(2)
