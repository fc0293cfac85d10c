"""What a whole run has done so far, kept on disk so that the next one can go on."""

from __future__ import annotations

import json
import os
from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from pathlib import Path

from stopwatch import last_outcomes, read_cases


class DamagedRecordError(Exception):
    """The record's file cannot be understood."""


class Result(StrEnum):
    NOT_RUN = "not run"
    #: A run that is killed cannot record its end.
    BEGUN = "running or killed"
    INTERRUPTED = "interrupted"
    FAILED = "failed"
    PASSED = "passed"


@dataclass
class Progress:
    """One stage, over all of its attempts."""

    result: str = Result.NOT_RUN
    #: the commits at which the result came about; several if a fix lies between the cases
    commits: list[str] = field(default_factory=list)
    seconds: float = 0.0
    #: how many cases have passed, failed and were skipped, and how many "passed after failing"
    cases: dict[str, int] = field(default_factory=dict)


class Record:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._file = folder / "record.json"
        #: chooses the sweep's sample, which must not change between the attempts
        self.seed: int | None = None
        self._stages: dict[str, Progress] = {}
        if self._file.exists():
            self._load()

    def _load(self) -> None:
        try:
            stored = json.loads(self._file.read_text(encoding="utf-8"))
            self.seed = stored["seed"]
            self._stages = {name: Progress(**values) for name, values in stored["stages"].items()}
        except (ValueError, KeyError, TypeError) as error:
            raise DamagedRecordError(f"{self._file} is damaged ({error}); delete it to begin anew") from error

    def progress(self, stage: str) -> Progress:
        return self._stages.setdefault(stage, Progress())

    def cases_file(self, stage: str) -> Path:
        return self._folder / f"{stage}.cases"

    def log_file(self, stage: str) -> Path:
        return self._folder / f"{stage}.log"

    def forget(self, stage: str) -> None:
        self.cases_file(stage).unlink(missing_ok=True)
        self.log_file(stage).unlink(missing_ok=True)
        self._stages.pop(stage, None)
        self.save()

    def drop_unfinished_line(self, stage: str) -> None:
        """A full disk or a power cut can leave half a line. Its case counts as not run."""
        file = self.cases_file(stage)
        if file.exists():
            os.truncate(file, file.read_bytes().rfind(b"\n") + 1)

    def count_cases(self, stage: str) -> None:
        """A failure stays visible after its case has passed: without a fix in between, it was by chance."""
        self.drop_unfinished_line(stage)
        cases = read_cases(self.cases_file(stage))
        has_failed = {case.node_id for case in cases if case.outcome == "failed"}
        counts: Counter[str] = Counter()
        for node_id, outcome in last_outcomes(cases).items():
            counts["passed after failing" if outcome == "passed" and node_id in has_failed else outcome] += 1
        progress = self.progress(stage)
        if progress.result == Result.PASSED and "failed" in counts:
            # A failed case would have run again, so it has been renamed or removed.
            counts["gone after failing"] = counts.pop("failed")
        progress.cases = dict(sorted(counts.items()))

    def save(self) -> None:
        stages = {name: asdict(progress) for name, progress in self._stages.items()}
        new_file = self._file.with_suffix(".new")
        new_file.write_text(json.dumps({"seed": self.seed, "stages": stages}, indent=1), encoding="utf-8")
        new_file.replace(self._file)

    def table(self, stages: Iterable[str]) -> str:
        rows = [("stage", "result", "commits", "minutes", "cases")]
        for stage in stages:
            progress = self.progress(stage)
            minutes = f"{progress.seconds / 60:.1f}" if progress.commits else ""
            cases = ", ".join(f"{count} {outcome}" for outcome, count in progress.cases.items())
            rows.append((stage, progress.result, " ".join(progress.commits), minutes, cases))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        return "\n".join("  ".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in rows)
