"""The plan of a run as text: shown before anything is done, and the same with ``--dry-run``."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Self

from hasteward.domain.errors import Refused
from hasteward.domain.lacks import Lack


class Reversal(StrEnum):
    """Whether a step can be undone."""

    READ_ONLY = "read-only"
    REVERSIBLE = "reversible"
    FORWARD_ONLY = "forward-only"


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a `Plan`. `text` is the line that people read before they confirm it."""

    text: str
    reversal: Reversal = Reversal.READ_ONLY


class GivenUp(str):  # noqa: SLOT000 (a str cannot have slots for its attributes)
    """A text for `Plan.gives_up` that knows its subject. It reads ``subject (detail) remark``.

    ``--confirm`` is bound to the whole `subject`, whatever characters it has, so that a token never approves
    the loss of other data with a similar name. `detail` and `remark` may change between the dry run and the
    run, as a size or the name of the kept data does.
    """

    subject: str

    def __new__(cls, subject: str, detail: str = "", *, remark: str = "") -> Self:
        """Join the parts that are not empty."""
        text = subject
        if detail:
            text += f" ({detail})"
        if remark:
            text += f" {remark}"
        given_up = super().__new__(cls, text)
        given_up.subject = subject
        return given_up


def _subject_of(text: str) -> str:
    """Return the subject of a text of `Plan.gives_up`. In a plain string, it ends at a parenthesis."""
    if isinstance(text, GivenUp):
        return text.subject
    return text.partition(" (")[0]


@dataclass(frozen=True, slots=True)
class EarlierRestores:
    """The restores of the same data that came before `run`, as `Restores.earlier` finds them for an undo.

    `tries` did not end, and `run` took their place; the newest is first. `further` is the restore before
    these that can still be undone, or "".
    """

    run: str = ""
    tries: tuple[str, ...] = ()
    further: str = ""


@dataclass(frozen=True, slots=True)
class Plan:
    """The steps of a run, as they are shown for confirmation.

    `gives_up` describes what will no longer be live afterwards; if it is not empty, the run needs ``--yes``.
    Each of its texts is a `GivenUp`, or a plain string that names the subject first; details that change by
    themselves, such as a size, then follow in parentheses. `verb` says what the run does to these subjects.

    `about` identifies the work if the title does not. `after` is the last run that changed the target
    (`Restores.last`), so that the next change invalidates the token.

    `alternatives` are other ways to run a restore, each as its purpose and the flags to add. Core turns them
    into notes with the user's whole command, which an engine does not know.

    `lacks` is what a restore is certain not to bring back. Core shows it, and repeats it in the result.
    `picks_files` is set if only some files are restored, which `RestoreOutcome.paths` will name.
    `by_file` rewords texts of `gives_up` and `notes` for a user who has picked files by name rather than by
    patterns, as in the console. A text that becomes "" is left out.

    `earlier` is for the plan of an undo. Core then undoes the earlier tries too.
    """

    title: str
    steps: tuple[Step, ...]
    gives_up: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    about: tuple[str, ...] = field(default=(), compare=False)
    after: str = field(default="", compare=False)
    verb: str = "replaces"
    alternatives: tuple[tuple[str, str], ...] = ()
    lacks: tuple[Lack, ...] = ()
    picks_files: bool = False
    earlier: EarlierRestores = field(default=EarlierRestores(), compare=False)
    by_file: Mapping[str, str] = field(default_factory=dict, compare=False)

    @property
    def replaced(self) -> tuple[str, ...]:
        """The names of the data that the run replaces: `gives_up` without changing details such as sizes."""
        return tuple(_subject_of(text) for text in self.gives_up)

    @property
    def token(self) -> str:
        """The digest that a dry run prints, and that ``--confirm`` takes to approve exactly this plan.

        It changes with the work (`about`), the replaced data, and the last run on the target (`after`).
        """
        content: list[object] = [self.about or [self.title], sorted(self.replaced)]
        if self.after:
            content.append(self.after)
        text = json.dumps(content)
        return hashlib.sha256(text.encode()).hexdigest()[:16]


def outdated(what: str) -> Refused:
    """Return the error for a plan that is out of date. `what` describes the change that others made."""
    return Refused(
        f"{what} since this plan was made; this run has changed no data",
        hint="run the same command again, and read its new plan",
        code="plan.outdated",
    )
