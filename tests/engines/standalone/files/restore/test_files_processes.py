"""The number of programs that are started does not grow with the number of files."""

from __future__ import annotations

import os
import shutil
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import busybox, texts, write

ODD_NAMES = ("-rf", "a b", "line\nbreak", "back\\slash", "'\"$(exit 1)`exit`", "*", "..dots", "caf\udce9")


@pytest.mark.parametrize("exclude", [(), ("*.tmp",)], ids=["whole", "listed"])
def test_many_files_take_as_many_programs_as_few(
    streamed: Any, site: Path, tmp_path: Path, exclude: tuple[str, ...]
) -> None:
    calls, programs = tmp_path / "calls", tmp_path / "programs"
    programs.mkdir()
    for name in ("mv", "rm", "head"):
        (programs / name).write_text(f'#!/bin/sh\necho {name} >>{calls}\nexec {shutil.which(name)} "$@"\n')
        (programs / name).chmod(0o755)
    streamed.via = standalone_kit.HostRef(("env", f"PATH={programs}:{os.defpath}"))

    def programs_for(count: int) -> Counter[str]:
        shutil.rmtree(site)
        names = [f"{number}.{kind}" for number in range(count) for kind in ("jpg", "tmp")]
        write(site, dict.fromkeys(names, "s" * 512))  # as large as a SQLite database may be
        calls.write_text("")
        streamed.backup()
        write(site, live := dict.fromkeys(names, "live"))
        streamed.restore(exclude_path=exclude)
        streamed.undo()
        assert texts(site) == live
        return Counter(calls.read_text().split())

    assert programs_for(1) == programs_for(40)


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_odd_names_are_swapped_in_more_numbers_than_one_command_takes(
    streamed: Any, site: Path, tmp_path: Path, shell: str
) -> None:
    programs = tmp_path / "programs"
    programs.mkdir()
    (programs / "sh").symlink_to(shutil.which(shell) or pytest.skip(f"{shell} is not installed"))
    machine = ("env", f"PATH={programs}:{os.defpath}", "LC_ALL=C.UTF-8")
    if shell == "busybox":
        machine = busybox(tmp_path).prefix
    # With this stack, Linux takes no more than 128 KiB of arguments.
    streamed.via = standalone_kit.HostRef(("prlimit", f"--stack={512 * 1024}", *machine))
    names = [*ODD_NAMES, *(f"{number}{'é' * 120}" for number in range(600))]
    write(site, saved := dict.fromkeys(names, "saved"))
    streamed.backup()
    write(site, live := dict.fromkeys(names, "live"))

    streamed.restore()
    assert texts(site) == saved
    streamed.undo()
    assert texts(site) == live
