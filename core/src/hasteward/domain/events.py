"""The events of a run. Renderers turn them into text or JSON lines; nothing else prints."""

from __future__ import annotations

from dataclasses import dataclass, field

from hasteward.domain.plan import Plan

#: the seconds after which a wait that goes on is reported again
WAIT_REPEAT_SECONDS = 15.0


@dataclass(frozen=True, slots=True)
class PhaseStarted:
    """A named phase of the run begins. For `routine` and `of_live_data`, see `StepDone`."""

    phase: str
    text: str
    routine: bool = field(default=False, compare=False, repr=False, kw_only=True)
    of_live_data: bool = field(default=False, compare=False, repr=False, kw_only=True)


@dataclass(frozen=True, slots=True)
class Progress:
    """The number of bytes transferred so far in a phase.

    `about` is the estimated total, or None if it is unknown. If there is other work too, such as building
    indexes, `share` estimates the finished fraction of all the work, from 0 to 1.
    """

    phase: str
    done: int
    about: int | None = None
    share: float | None = None


@dataclass(frozen=True, slots=True)
class StepDone:
    """A step is finished; `text` describes it.

    A `routine` step, such as a compared checksum, is part of every successful run. Backups and restores print
    it only with ``--verbose``. A step that explains a wait or changes live data is never routine.

    With `waiting`, the text says what the run is waiting for now. `Wait` repeats it as long as that lasts.
    With `of_live_data`, it speaks of live data. A restore test leaves it out: a scratch server has none.
    """

    phase: str
    text: str
    routine: bool = field(default=False, compare=False, repr=False, kw_only=True)
    waiting: bool = field(default=False, compare=False, repr=False, kw_only=True)
    of_live_data: bool = field(default=False, compare=False, repr=False, kw_only=True)


@dataclass(frozen=True, slots=True)
class Warned:
    """A warning that does not stop the run; `code` is stable."""

    code: str
    text: str


@dataclass(frozen=True, slots=True)
class Gap(Warned):
    """User data that this dump lacks, or holds inconsistently, though nobody excluded it.

    Emit it in `dump` like a warning. The gap is stored with the backup, and needs attention until it ends or
    a person accepts it. Until then, the backup exits with status 5, so a mere possibility MUST NOT be a gap.

    `code` and `subject` identify the gap, and MUST be the same in each backup that has it. `subject` is a
    database, a table or a path, or "" for the whole server. `missing` means that the subject exists but is
    not in the dump. `database` is the affected database, if any. `hint` says how to close the gap.

    `torn` names the data that changed while it was read, and so is not of one moment: each part as
    ``DATABASE``, ``DATABASE.TABLE`` or an absolute path, or ``*`` for all. A restore of such a part exits
    with status 5. The gap comes and goes with the writes, so its acceptance holds for good, whichever parts
    change: `subject` then names the cause.

    `intact` is for the code ``dump.unread_table``: the table is sound but hidden from the login, so no
    restore of it is suggested.
    """

    subject: str = ""
    missing: bool = False
    database: str = ""
    hint: str = ""
    torn: tuple[str, ...] = ()
    intact: bool = False


@dataclass(frozen=True, slots=True)
class Planned:
    """The plan of the run."""

    plan: Plan


#: What a run reports while it works. An engine emits every type except `Planned`, which `approve` emits.
Event = PhaseStarted | Progress | StepDone | Warned | Planned
