"""Compares who can reach each destination with who could reach the saved directory."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, Place
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.new_host import is_container_storage
from hasteward_standalone.files.collect.parents import (
    PARENTS,
    Permissions,
    read_permissions,
    saved_permissions,
)
from hasteward_standalone.files.collect.shell import script_output
from hasteward_standalone.files.restore.ownership import Ownership
from hasteward_standalone.files.restore.privacy import (
    UNKNOWN_PARENTS,
    Closing,
    closing_for,
    lost_barriers,
    missing_parents,
    opened_parent_error,
)
from hasteward_standalone.files.restore.staging import DirectoryTarget


@dataclass(slots=True)
class DestinationAccess:
    """The `parents` that a restore creates, and the `closings` of its destinations by path."""

    parents: list[Permissions] = field(default_factory=list)
    closings: dict[str, Closing] = field(default_factory=dict)

    @property
    def notes(self) -> list[str]:
        """The plan's notes."""
        created = [
            f"{parent.path} is created with the mode {parent.mode:o} and the owner {parent.uid}:{parent.gid}"
            for parent in dict.fromkeys(self.parents)
        ]
        return created + [closing.note(path) for path, closing in self.closings.items()]


def plan_access(
    context: EngineContext,
    where: Place,
    saved: DirectoryBackup,
    targets: Sequence[DirectoryTarget],
    *,
    states: Mapping[str, str],
    ownership: Ownership,
    force: bool,
) -> DestinationAccess:
    """Decide how the files stay as private as they were. `states` has the state of each destination.

    A directory that is in use is never closed, because that could lock out its application. If its parents
    have been opened, this raises Refused, unless `force` accepts them as they are.
    """
    access = DestinationAccess()
    found = read_permissions(context, where, [target.path for target in targets])
    for target in targets:
        path = target.path
        is_absent = states[path] == "absent"
        is_in_place = path == target.folder
        if target.files:
            chains = [saved_permissions(saved, file) or [] for file in target.saved_paths]
            chains = [[ownership.renumbered(path, entry) for entry in chain] for chain in chains]
            user = _user(context, where, path)
            _plan_for_files(access, target, chains, found[path], state=states[path], user=user, force=force)
            continue
        has_files = states[path] not in {"absent", "empty"}
        if is_in_place and has_files and PARENTS not in saved.catalog:
            continue  # An older backup is not searched for its parents, which have outlived it.
        before = [
            ownership.renumbered(path, entry) for entry in saved_permissions(saved, target.folder) or ()
        ]
        top = before[-1] if before else None
        created = list(missing_parents(path, before)) if is_absent and is_in_place else []
        access.parents += created
        if not before and (created or not is_in_place):
            before = [UNKNOWN_PARENTS]
        live_parents = found[path] if is_absent else found[path][:-1]
        live_top = [] if is_absent else found[path][-1:]
        above = [*live_parents, *created]
        owners = [top.uid] if top else []
        if not lost_barriers(before, above, owners):
            continue
        user = _user(context, where, path)
        # Only its owner and root can change the directory itself, and a partial restore leaves it alone.
        keeps_mode = bool(target.wanted.include) or any(user not in {0, live.uid} for live in live_top)
        final_top = live_top if keeps_mode else [top] if top else []
        barriers = lost_barriers(before, [*above, *final_top], [user, *owners])
        if not barriers:
            continue
        is_in_use = is_in_place and (has_files or is_container_storage(path))
        if is_in_use and lost_barriers(barriers, live_top, [user, *owners]):
            if not force:
                raise opened_parent_error(path, barriers[0], found[path])
            continue
        access.closings[path] = closing_for(barriers, top, each_file=keeps_mode and not is_absent)
    return access


def _user(context: EngineContext, where: Place, path: str) -> int:
    return os.geteuid() if is_here(where) else int(script_output(context, where, "id -u", path))


def _plan_for_files(
    access: DestinationAccess,
    target: DirectoryTarget,
    chains: Sequence[Sequence[Permissions]],
    live: Sequence[Permissions],
    *,
    state: str,
    user: int,
    force: bool,
) -> None:
    """Add to `access` what single files need. `chains` has the saved directories above each of them.

    Their directory is never changed, so the files themselves are closed.
    """
    is_in_place = target.path == target.folder
    created: list[Permissions] = []
    if state == "absent" and is_in_place:
        saved = [entry for chain in chains for entry in chain]
        created = list(missing_parents(target.destinations[0], saved))
    access.parents += created
    barriers = []
    for chain in chains:
        before = chain or ([UNKNOWN_PARENTS] if created or not is_in_place else [])
        barriers += lost_barriers(before, [*live, *created], [user, *(top.uid for top in chain[-1:])])
    if not barriers:
        return
    if state or not is_in_place:
        access.closings[target.path] = closing_for(barriers, None, each_file=True)
    elif not force:
        raise opened_parent_error(target.path, barriers[0], live)
