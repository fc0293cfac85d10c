"""The checks of ``hasteward doctor`` for directories."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Check, CheckStatus, EngineContext, Place, check_programs, located
from hasteward_standalone.facts.settings import StandaloneSettings
from hasteward_standalone.files.collect.shell import filter_paths, measure
from hasteward_standalone.files.collect.tar import find_tar

_OBSTACLE_TEXTS = {
    "absent": "does not exist",
    "swapping": "is half restored: a restore is running, or was interrupted",
    "empty": "is empty",
}


def directory_checks(context: EngineContext, where: Place, wanted: StandaloneSettings) -> Iterator[Check]:
    """Check that each directory can be backed up, and whether GNU tar is installed."""
    obstacles = {folder: measure(context, where, folder).obstacle for folder in wanted.path}
    all_empty = set(obstacles.values()) == {"empty"}
    for folder, obstacle in obstacles.items():
        # An empty directory can be saved as long as another directory has files.
        is_tolerable = obstacle == "empty" and not all_empty
        if obstacle == "file":
            is_readable = any(filter_paths(context, where, '[ -r "$p" ]', "/", [folder]))
            text = f"file {folder} {'can' if is_readable else 'cannot'} be read from {where}"
            yield Check("database", text, CheckStatus.OK if is_readable else CheckStatus.PROBLEM)
        elif not obstacle or (is_tolerable and folder in wanted.may_be_empty):
            yield Check("database", f"directory {folder} can be read from {where}")
        else:
            status = CheckStatus.WARNING if is_tolerable else CheckStatus.PROBLEM
            yield Check(
                "database", f"directory {folder} {located(where)} {_OBSTACLE_TEXTS[obstacle]}", status
            )
    if find_tar(context, where).gnu:
        yield Check("programs", f"{where} has GNU tar")
    elif (any_tar := check_programs(context, where, "tar")).verdict is not CheckStatus.OK:
        yield any_tar
    else:
        lost = "does not save ACLs, extended attributes or capabilities"
        yield Check(
            "programs", f"the tar {located(where)} {lost}", CheckStatus.WARNING, "install GNU tar there"
        )
