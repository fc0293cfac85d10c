"""Keeps restored files as private as their parents made them: brings missing parents back, or closes them."""

from __future__ import annotations

import contextlib
import os
import shlex
import stat
import tempfile
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from hasteward import Refused, RunFailed
from hasteward_standalone.files.collect.acl import ACL_ATTRIBUTES, acl_text, entering_by_acl
from hasteward_standalone.files.collect.owners import GROUP, USER, Account
from hasteward_standalone.files.collect.parents import UNREAD_ACL, Permissions, from_top
from hasteward_standalone.files.collect.shell import PREFIX

#: stands for the parents of a backup that does not have them
UNKNOWN_PARENTS = Permissions("", 0o700, 0, 0)
_ROOT = {(USER, 0), (GROUP, 0)}


@dataclass(frozen=True, slots=True)
class Closing:
    """The chmod that takes the place of closed parents: on the restored directory, or on `each_file`."""

    mode: str
    each_file: bool
    reason: str

    @property
    def arguments(self) -> list[str]:
        """The arguments of chmod."""
        return ["-R", self.mode] if self.each_file else [self.mode]

    def note(self, path: str) -> str:
        """Return the plan's note for the destination `path`."""
        what = f"the files that are restored into {path} are" if self.each_file else f"{path} is"
        return f"{what} closed to other users (chmod {self.mode}), because {self.reason}"


def _entering(directory: Permissions) -> dict[Account, bool]:
    """Return whether each user and group that the directory names may enter it."""
    named = {(GROUP, directory.gid): bool(directory.mode & stat.S_IXGRP)}
    if directory.acl == UNREAD_ACL:
        named = {(GROUP, directory.gid): False}
    elif directory.acl:
        by_acl = entering_by_acl(bytes.fromhex(directory.acl), directory.gid)
        # The group's bits are the ACL's mask.
        named = {account: enters and named[GROUP, directory.gid] for account, enters in by_acl.items()}
    return named | {(USER, directory.uid): True}


def _keeps_out(live: Permissions, saved: Permissions, trusted: Collection[Account]) -> bool:
    """Return whether the directory `live` keeps out everybody whom `saved` did, except the `trusted`."""
    if live[1:] == saved[1:]:
        return True
    now, before = _entering(live), _entering(saved)
    was_public = bool(saved.mode & stat.S_IXOTH)
    if live.mode & stat.S_IXOTH:
        shut_out = (account for account, enters in before.items() if not (enters or account in trusted))
        return was_public and not any(now.get(account, True) for account in shut_out)
    if live.acl == UNREAD_ACL and live.mode & stat.S_IXGRP:
        return False
    return all(before.get(account, was_public) or account in trusted for account in now if now[account])


def lost_barriers(
    saved: Sequence[Permissions], live: Sequence[Permissions], users: Collection[int]
) -> list[Permissions]:
    """Return the `saved` directories that kept somebody out whom none of the `live` directories keeps out.

    Root and the `users` do not count: the one who restores, and the owner of the restored directory.
    """
    trusted = _ROOT | {(USER, uid) for uid in users}
    open_to_all = Permissions("/", 0o755, 0, 0)
    return [
        barrier
        for barrier in saved
        if not any(_keeps_out(directory, barrier, trusted) for directory in (open_to_all, *live))
    ]


def closing_for(barriers: Sequence[Permissions], top: Permissions | None, *, each_file: bool) -> Closing:
    """Return the chmod that makes up for lost `barriers`. `top` is the saved directory, if it is known."""
    group_entered = top is not None and all(_entering(barrier).get((GROUP, top.gid)) for barrier in barriers)
    keeps_group = group_entered and top is not None and not (top.acl or each_file)
    reason = f"{barriers[0].path} had the mode {barriers[0].mode:o}"
    if barriers[0] is UNKNOWN_PARENTS:
        reason = "this backup does not tell who could enter the directories above it"
    return Closing("o=" if keeps_group else "go=", each_file, reason)


def opened_parent_error(path: str, barrier: Permissions, live: Sequence[Permissions]) -> Refused:
    """Return the refusal to restore into a directory that is in use, and that closing could break."""
    quoted = shlex.quote(barrier.path)
    commands = [f"chown {barrier.uid}:{barrier.gid} {quoted}"]
    if any(directory.acl for directory in live if directory.path == barrier.path):
        commands.append(f"setfacl --set u::rwx,g::-,o::- {quoted}")
    commands += [f"chmod {_mode_without_acl(barrier):o} {quoted}", *_acl_commands([barrier])]
    return Refused(
        f"more users could read the files in {path} than at the time of the backup, when {barrier.path} had"
        f" the mode {barrier.mode:o} and the owner {barrier.uid}:{barrier.gid}"
        + (", with an ACL" if barrier.acl else ""),
        hint=f"close it again: {' && '.join(commands)}",
        code="restore.files",
    ).forcible()


def creation_hint(path: str, saved: Sequence[Permissions], live: Sequence[Permissions]) -> str:
    """Return the advice to create the missing directory `path`, with its parents as they were."""
    present = {directory.path for directory in live}
    missing = [parent for parent in saved if parent.path in from_top(path) and parent.path not in present]
    commands = [
        f"install -d -m {_mode_without_acl(parent):o} -o {parent.uid} -g {parent.gid} "
        + shlex.quote(parent.path)
        for parent in missing
    ]
    commands += _acl_commands(missing)  # last, because setfacl may not be installed
    return f"create it, empty: {' && '.join(commands)}" if commands else "create it, empty"


def _mode_without_acl(directory: Permissions) -> int:
    """Return a mode that lets nobody new in. With an ACL, the group's bits are only its mask."""
    return _without_group(directory.mode) if directory.acl else directory.mode


def _without_group(mode: int) -> int:
    """Return a mode in which the group has no more rights than others."""
    return mode & (~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3)


def _acl_commands(directories: Sequence[Permissions]) -> list[str]:
    return [
        f"setfacl --set {acl_text(bytes.fromhex(directory.acl))} {shlex.quote(directory.path)}"
        for directory in directories
        if directory.acl not in {"", UNREAD_ACL}
    ]


def missing_parents(path: str, saved: Sequence[Permissions]) -> Iterator[Permissions]:
    """Yield the parents that a directory of this machine lacks, as they are to be created."""
    by_path = {parent.path: parent for parent in saved}
    for parent in from_top(os.path.realpath(path))[:-1]:
        if not os.path.lexists(parent):
            yield by_path.get(parent) or Permissions(parent, 0o755, os.geteuid(), os.getegid())


def create_parent(parent: Permissions) -> None:
    """Create a directory of this machine as it was, unless it exists. Raise RunFailed.

    It gets its name last, because the next run would take a half-made directory for the user's own.
    """
    path = Path(parent.path)
    if path.exists():
        return
    try:
        made = Path(tempfile.mkdtemp(prefix=f"{PREFIX}parent-", dir=path.parent))
        descriptor = os.open(made, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            _set_permissions(descriptor, parent)
        finally:
            os.close(descriptor)
        made.rename(path)
    except OSError as error:
        raise RunFailed(f"{path} cannot be created: {error.strerror}", code="restore.files") from error


def _set_permissions(descriptor: int, saved: Permissions) -> None:
    """Give a directory its owner, ACLs and mode. If one cannot be set, the group's rights are left out."""
    is_root = os.geteuid() == 0
    mode = saved.mode if is_root else saved.mode | stat.S_IRWXU
    try:
        os.fchown(descriptor, saved.uid if is_root else -1, saved.gid)
        for name, acl in zip(ACL_ATTRIBUTES, (saved.acl, saved.default_acl), strict=True):
            if acl:
                os.setxattr(descriptor, name, bytes.fromhex(acl))
            else:
                with contextlib.suppress(OSError, AttributeError):  # none was inherited, or this is not Linux
                    os.removexattr(descriptor, name)
    except OSError, ValueError:  # ValueError is for `UNREAD_ACL`
        mode = _without_group(mode)
    os.fchmod(descriptor, mode)
