"""Clean up after a restic that has written without its lock.

Its index may list data that a prune has deleted, and later backups would not save that data again. So a mark
in the state folder holds this machine's backups back until the index is known to be sound.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
from collections.abc import Sequence
from pathlib import Path

from hasteward.adapters.files import try_write
from hasteward.adapters.folders import lock_folder
from hasteward.adapters.location import redact_location, restic_command
from hasteward.domain.errors import HastewardError, RepositoryLocked, RepositoryMissing, Unproven
from hasteward.domain.suggestion import Hint
from hasteward_restic.known_repositories import location_key
from hasteward_restic.locks import run_locking
from hasteward_restic.process import Launcher, ResticStalled

_MISSING_PACK = re.compile(r"pack [0-9a-f]+: does not exist")
_CHECK_FOUND_ERRORS = "repository contains errors"


def loss_error() -> Unproven:
    """Return the error of a run that has lost its lock."""
    return Unproven(
        "another program removed this run's lock from the repository, so a prune may have deleted the data"
        " that the run was saving",
        hint="stop whatever runs `restic unlock` on this repository, as hasteward before 0.2.2 does; then run"
        " the same command again",
        code="proof.lock",
    )


def clean_up(launcher: Launcher, snapshots: Sequence[str]) -> HastewardError:
    """Remove the `snapshots` that were saved without a lock, and repair the index. Return the run's error."""
    try_write(_mark(launcher), b"")
    if _is_gone(launcher):
        return RepositoryMissing(
            f"the repository at {redact_location(launcher.location)} disappeared during the run",
            hint="mount its volume again, or move it back; then run the same command again",
        )
    error = loss_error()
    steps = []
    if snapshots and (obstacle := discard_snapshots(launcher, snapshots)):
        error.message += f"; what it saved could not be removed and must not be used: {obstacle}"
        steps.append(_step_for_a_person(launcher, "forget", *snapshots))
    try:
        _repair_index(launcher)
    except Unproven as repair_error:
        error.message += f"; {repair_error.message}"
        steps.append(repair_error.hint)
    error.hint = Hint.of_lines([*steps, error.hint])
    return error


def _is_gone(launcher: Launcher) -> bool:
    """Return whether the whole repository is missing, and not only the run's lock."""
    try:
        launcher.run(["cat", "config", "--no-lock"], doing="opening the repository")
    except HastewardError as error:
        return isinstance(error, RepositoryMissing)
    return False


def is_repair_due(launcher: Launcher) -> bool:
    """Return whether an earlier run has left the repair of the index unfinished."""
    return os.path.lexists(_mark(launcher))


def require_sound_index(launcher: Launcher) -> None:
    """Finish the repair that an earlier run could not make, if there is one, or raise Unproven."""
    if is_repair_due(launcher):
        _repair_index(launcher)


def discard_snapshots(launcher: Launcher, snapshots: Sequence[str]) -> str:
    """Remove snapshots that must not pass for backups. Return "", or else why they are still there."""
    try:
        run_locking(launcher, ["forget", "--json", *snapshots], doing="forgetting an incomplete snapshot")
        # an older restic reports success even if an append-only server has refused
        listing = launcher.run(["list", "snapshots", "--no-lock"], doing="listing the snapshots")
    except HastewardError as error:
        return error.message
    if any(listed.startswith(tuple(snapshots)) for listed in listing.decode().split()):
        return "the repository still lists it"
    return ""


def _repair_index(launcher: Launcher) -> None:
    """Take deleted data out of the index and remove the mark, or raise Unproven."""
    try:
        run_locking(launcher, ["repair", "index"], doing="repairing the index")
    except HastewardError as error:
        # An account that may not delete can still see that no repair is needed, unless a prune is running.
        if isinstance(error, RepositoryLocked) or not _all_indexed_packs_exist(launcher):
            raise Unproven(
                "since a run lost its lock, the index may list deleted data, and no backup is made until it"
                f" is repaired: {error.message}",
                hint=_step_for_a_person(launcher, "repair", "index"),
                code="proof.lock",
            ) from error
    with contextlib.suppress(OSError):
        _mark(launcher).unlink()


def _all_indexed_packs_exist(launcher: Launcher) -> bool:
    process = launcher.start(["check", "--no-lock"])
    try:
        status = process.wait_finished(launcher.patience).status
        stderr = process.stderr_text()
    except ResticStalled:
        return False
    finally:
        process.end(0)
    # Damaged snapshots do no harm to new ones.
    has_finished = status == 0 or _CHECK_FOUND_ERRORS in stderr
    return has_finished and not _MISSING_PACK.search(stderr)


def _step_for_a_person(launcher: Launcher, *words: str) -> str:
    command = restic_command(launcher.location, launcher.named, *words)
    return Hint("with the right to delete, while no other command uses the repository: ", command)


def _mark(launcher: Launcher) -> Path:
    name = hashlib.sha256(os.fsencode(location_key(launcher.location))).hexdigest()
    return lock_folder(launcher.environment) / f"lost-{name}"
