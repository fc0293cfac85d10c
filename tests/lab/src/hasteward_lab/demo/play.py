"""Runs the demo of one engine and cleans up."""

from __future__ import annotations

import secrets
import shutil
import tempfile
from importlib import import_module, resources
from pathlib import Path
from typing import Protocol, cast

from hasteward_lab import launch
from hasteward_lab.demo.stage import Stage
from hasteward_lab.state import state_dir

#: the demo module of each engine
STORIES = {
    "cnpg": "story",
    "galera": "galera",
    "vault": "vault",
    "standalone": "standalone",
    "console": "console",
}


class Story(Protocol):
    """A demo module. Its `FILES` are copied from the package into the working folder."""

    FILES: tuple[str, ...]

    def tell(self, stage: Stage, name: str) -> None:
        """Run the demo, in a lab called `name` if it needs one; LabError if a step fails."""


def play(engine: str, name: str, *, colour: bool, keep: bool) -> int:
    """Run a demo and clean up; returns 0 if every step succeeded."""
    story = cast("Story", import_module(f"hasteward_lab.demo.{STORIES[engine]}"))
    folder = Path(tempfile.mkdtemp(prefix="hasteward-demo-"))
    stage = Stage(folder, colour)
    try:
        for file in story.FILES:
            content = resources.files("hasteward_lab.demo").joinpath(file).read_text(encoding="utf-8")
            (folder / file).write_text(content, encoding="utf-8")
        story.tell(stage, name)
    finally:
        stage.end()
        if keep:
            stage.say(f"The lab stays: hasteward lab down --name {name}; the files are in {folder}")
        else:
            if state_dir(name).root.exists():
                launch.down(state_dir(name))
            shutil.rmtree(folder)
    return 0


def repository(stage: Stage, **more: str) -> None:
    """Export a repository path and a password file, as a user would."""
    password = stage.folder / "password"
    password.write_text(secrets.token_hex(16), encoding="ascii")
    password.chmod(0o600)
    backups = str(stage.folder / "backups")
    stage.export({**more, "HASTEWARD_BACKUPS_PATH": backups, "RESTIC_PASSWORD_FILE": str(password)})
