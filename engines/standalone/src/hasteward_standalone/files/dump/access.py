"""What a backup records beside the files, so that a restore gives them to the same users."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from hasteward import EngineContext, Place
from hasteward_standalone.files.collect.acl import entering_by_acl
from hasteward_standalone.files.collect.backup import DEVICES
from hasteward_standalone.files.collect.outline import Outline
from hasteward_standalone.files.collect.owners import OWNERS, USER, Accounts, is_container, owner_ids_by_name
from hasteward_standalone.files.collect.parents import PARENTS, UNREAD_ACL, read_permissions
from hasteward_standalone.files.collect.shell import printable_name
from hasteward_standalone.files.dump.single_files import SingleFile

#: the manifest is read into memory
_MAX_DEVICES = 100


def access_catalog(
    context: EngineContext, where: Place, outlines: Mapping[str, Outline], files: Sequence[SingleFile]
) -> dict[str, Any]:
    """Return the catalog's entries for the parents of the saved paths, their owners, and their devices."""
    found = read_permissions(context, where, [*outlines, *(file.folder for file in files)])
    parents = {name: found[name] for name in outlines} | {file.path: found[file.folder] for file in files}
    outlines = {**outlines, **{file.path: Outline(owners=file.owners) for file in files}}
    catalog: dict[str, Any] = {PARENTS: {name: list(map(list, chain)) for name, chain in parents.items()}}
    owners: set[tuple[int, int]] = set()
    for name, outline in outlines.items():
        owners |= outline.owners
        if outline.devices:
            catalog.setdefault(DEVICES, {})[name] = list(map(printable_name, outline.devices[:_MAX_DEVICES]))
        for parent in parents[name]:
            owners.add((parent.uid, parent.gid))
            for acl in {parent.acl, parent.default_acl} - {UNREAD_ACL}:
                for kind, number in entering_by_acl(bytes.fromhex(acl), parent.gid):
                    owners.add((number, parent.gid) if kind == USER else (parent.uid, number))
    if not is_container(where):
        accounts = Accounts.read(context, where, [number for owner in owners for number in owner])
        catalog[OWNERS] = owner_ids_by_name(owners, accounts)
    return catalog
