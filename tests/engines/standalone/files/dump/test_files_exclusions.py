"""A pattern leaves out the same files of real trees: locally, behind a prefix, and in plain restic."""

from __future__ import annotations

import json
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import ELSEWHERE, exported, texts, with_tool, write

FOLDERS = ("config", "logs", "é", "a b", ".d")
FILES = ("m.key", "é.key", "ab.key", "B", "[x]", "end ", "new\nline", "new_line", "x\u2028B", "x\x1cB", "log")
NAMES = (*FOLDERS, "*", "**", "**", "?", ".*", "l*s")
LAST_NAMES = ("*.key", "?.key", "??.key", "[a-c]*", "[^a-z]", r"\[x]", "en? ", "*?line", "x?B", "log*", "**")
HABITS = (["config/**/*.key", "**/logs/**"], ["*/log", "my*/B", "?.key", "x?B", "en? "])
#: there, a character of a name is a byte
IN_C_LOCALE = standalone_kit.HostRef(("env", "LC_ALL=C"))


def grow(folder: Path, chance: random.Random, depth: int = 3) -> None:
    write(folder, dict.fromkeys(["kept", *chance.sample(FILES, 7)], ""))
    for name in chance.sample(FOLDERS, 3) if depth else ():
        grow(folder / name, chance, depth - 1)


def random_pattern(folder: Path, chance: random.Random) -> str:
    """A pattern that begins in the folder or above it. A full path has one ** at most, or restic errs."""
    names = [chance.choice(FOLDERS), *chance.choices(NAMES, k=chance.randrange(2)), chance.choice(LAST_NAMES)]
    starts = ["", "", "**/", "*/", "my*/"]
    if names.count("**") < 2:
        starts += [f"{folder.parent}/my \\[site]/", f"{folder.parent}/*/"]
    return chance.choice(starts) + "/".join(names)


def saved_files(keeper: Any, patterns: list[str]) -> set[str]:
    options = {"exclude_path": tuple(patterns)}
    keeper.backup(**options)
    return {entry.name.removeprefix("./") for entry in exported(keeper, **options) if entry.isfile()}


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(n, marks=pytest.mark.long) for n in range(2, 12))])
def test_local_remote_and_plain_restic_leave_out_the_same_files(
    walked: Any, site: Path, tmp_path: Path, by_hand: Callable[..., str], seed: int
) -> None:
    chance = random.Random(seed)  # noqa: S311  the cases must repeat
    grow(site, chance)
    write(site, dict.fromkeys((*FILES, "config/master.key", "logs/c"), ""))
    patterns = [*HABITS[seed % 2], *(random_pattern(site, chance) for _ in range(6))]
    summary = by_hand("backup", "--json", "--quiet", *(f"--exclude={one}" for one in patterns), str(site))
    listing = by_hand("ls", "--json", json.loads(summary)["snapshot_id"])
    nodes = [json.loads(line) for line in listing.split("\n") if line]
    wanted = {node["path"].removeprefix(f"{site}/") for node in nodes if node.get("type") == "file"}
    assert set() < wanted < set(texts(site))
    streamed = standalone_kit.of_directory(site, tmp_path / "locks")

    assert saved_files(walked, patterns) == wanted, patterns
    for streamed.via in (ELSEWHERE, IN_C_LOCALE):
        assert saved_files(streamed, patterns) == wanted, patterns


def test_a_restore_includes_what_the_same_pattern_would_exclude(walked: Any, site: Path) -> None:
    keys = {"config/master.key": "saved", "app/config/deep/other.key": "saved"}
    write(site, {**keys, "page.key": "saved"})
    walked.backup()

    walked.restore(include_path=("config/**/*.key",), into=str(copy := site.with_name("copy")))

    assert texts(copy) == keys


def test_files_that_appear_just_before_tar_starts_are_left_out_too(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"page": "", "cache/old": "", "app/logs/old.gz": ""})
    late = f"cd '{site}'; touch cache/new app/logs/new.gz a.swp"
    streamed.via = with_tool(tmp_path, "tar", f'case "$*" in *-cf*) {late} ;; esac')

    assert saved_files(streamed, [f"{site}/cache/*", "logs/*.gz", "*.sw[op]"]) == {"page"}
