"""The text output of `backup`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run, facts, flags
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import seconds
from hasteward.domain.moment import format_moment
from hasteward.domain.snapshots.gaps import INCOMPLETE, REJECTED
from hasteward.domain.snapshots.lost_data import (
    describe_losses,
    describe_moves,
    restore_command,
    restore_flags,
)
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward.domain.units import counted, size
from hasteward_commands.gap_text import gap_advice

if TYPE_CHECKING:
    from hasteward_commands.backup.request import BackupData, NativeData


def backup(
    data: BackupData,
    paint: Paint,
    *,
    members: bool = True,
    verbose: bool = False,
    elapsed: Callable[[], float] | None = None,
) -> Iterable[str]:
    """Yield the new snapshot, the command that restores it, and its gaps.

    `members` is False for a source without members, such as a single server or a directory. `verbose` adds
    the snapshot's path and how it was proven. `elapsed` returns the duration of the whole command, which is
    then shown instead of the dump's.
    """
    if elapsed:
        data = replace(data, seconds=elapsed())
    if data.dry_run:
        yield from dry_run(data.plan, paint)
        return
    if data.native is not None:
        yield from _native(data, data.native, paint)
        return
    if any(gap.code == REJECTED for gap in data.gaps):
        yield f"{paint.bad('Snapshot ' + data.snapshot[:8])} is saved, but does not count as `latest`"
    elif data.not_proven:
        yield f"{paint.good('Snapshot ' + data.snapshot[:8])} is saved"
    else:
        yield f"{paint.good('Snapshot ' + data.snapshot[:8])} is saved and proven"
    yield from facts(_snapshot_facts(data, paint, members=members, verbose=verbose))
    gaps = [gap for gap in data.gaps if not gap.accepted and gap.code != INCOMPLETE and data.type == "backup"]
    has_lost_data = any(gap.lacks_data for gap in gaps)
    if not has_lost_data:
        yield _restore_hint(data)
    for gap in gaps:
        yield f"{paint.warn(f'Gap {gap.id}')}: {gap.text}"
        yield from gap_advice(gap, flags(data.cluster))
    yield from _lost_table_lines(data, paint)
    for error in data.incomplete_errors():
        yield f"{paint.bad('error')}: {error.message}"
        yield from indented_hint(error.hint)


def saved_logs(data: BackupData, paint: Paint) -> Iterable[str]:
    """Yield up to which time the repository has the logs, and their break."""
    logs = data.logs
    if data.dry_run or logs is None:
        yield from dry_run(data.plan, paint)
        return
    if logs.backup:
        yield f"{paint.good('Snapshot ' + logs.backup[:8])} is saved and proven"
    if logs.until:
        of_member = f" of {data.member}" if data.member else ""
        new = f"{size(data.size)} new, {_growth(data)}" if data.size else "nothing new"
        yield f"{paint.good('The logs' + of_member)} are saved up to {format_moment(logs.until)} ({new})"
    for error in data.errors_within:
        yield f"{paint.bad('error')}: {error.message}"
        yield from indented_hint(error.hint)


def _lost_table_lines(data: BackupData, paint: Paint) -> Iterator[str]:
    """Yield the lost tables that raise no alert, with their restores, then recurring losses and moves."""
    if data.losses:
        text = describe_losses(data.losses, data.more_losses)
        yield f"{paint.warn('Lost')} since the last backup: {text}"
        yield "  hint: if that was not intended, an earlier backup has the rows"
        for restore in restore_flags(data.losses, data.more_losses):
            yield Hint("  next: ", restore_command(flags(data.cluster), restore))
    if data.recurring_losses:
        yield f"{paint.dim('As happens regularly')}: {describe_losses(data.recurring_losses)}"
    if data.moved_tables:
        yield f"Moved since the last backup: {describe_moves(data.moved_tables)}"


def has_no_open_gap(data: BackupData) -> bool:
    """Return whether the backup lacks nothing, or only what the user has accepted."""
    return all(gap.accepted for gap in data.gaps)


def _snapshot_facts(data: BackupData, paint: Paint, *, members: bool, verbose: bool) -> list[tuple[str, str]]:
    """Return the snapshot's source, sizes and duration, as pairs of label and value."""
    rows = [("member" if members else "from", data.member), ("size", f"{size(data.size)} ({_growth(data)})")]
    if data.shrunk_from is not None:
        rows.append(("usual size", paint.warn(size(data.shrunk_from))))
    if verbose:
        layout = (
            f"{counted(data.sections, 'section')}, each proven" if data.sections else "saved file by file"
        )
        rows += [("path", data.path), ("content", layout)]
    if data.not_proven:
        rows.append(("not proven", data.not_proven))
    rows.append(("took", seconds(data.seconds)))
    return rows


def _growth(data: BackupData) -> str:
    """Describe what the backup has added. The compressed size may be unknown."""
    if data.stored is None:
        return f"{size(data.added)} new, before compression"
    return f"{size(data.stored)} added to the repository"


def _restore_hint(data: BackupData) -> str:
    """Return the line with the command that restores a backup, or exports the snapshot of one member."""
    source = Flags(flags(data.cluster), snapshot=data.snapshot[:8])
    if data.type == "backup":
        return Hint("Get it back: ", Suggestion("restore", source))
    file_name = data.path.rpartition("/")[2]
    ordinal = file_name.partition("-")[0]  # the file name begins with the member's number
    return Hint("Get it back: ", Suggestion("export", Flags(file=file_name), source, instance=ordinal))


def _native(data: BackupData, native: NativeData, paint: Paint) -> Iterable[str]:
    """Yield the lines for a backup that the database's operator has made, with the details it reports."""
    details = dict(native.details)
    reporter = details.pop("reporter", "the operator")
    yield f"{paint.good('Backup ' + native.name)} is completed (reported by {reporter}, not verified)"
    yield from facts(
        [
            ("method", native.method),
            ("member", data.member),
            ("from", native.started),
            ("to", native.stopped),
            *details.items(),
            ("took", seconds(data.seconds)),
        ]
    )
