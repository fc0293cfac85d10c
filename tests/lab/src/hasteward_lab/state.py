"""A lab's state on disk, all of which is in one private folder with a short path."""

from __future__ import annotations

import json
import os
import re
import shutil
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?")
# Positions of fields in /proc/PID/stat, counted from the end of the command name.
_STAT_STATE = 0
_STAT_START_TIME = 19


class LabError(Exception):
    """A lab could not do what was asked; the message is one line for a person."""


@dataclass(frozen=True)
class LabImage:
    """A custom image; `command` runs in pods that use it and specify no command.

    `name` is the last component of the image reference, without its tag. `folders` are host directories,
    mounted read-only and put first on PATH. /usr is always mounted.
    """

    name: str
    command: tuple[str, ...]
    folders: tuple[str, ...] = ()


@dataclass(frozen=True)
class LabConfig:
    """The configuration of one lab; written by the launcher, read by the supervisor."""

    name: str
    namespace: str
    cluster: str
    members: int
    volume_size: str
    postgres_bin: str
    fsync: bool
    time_scale: float
    port: int
    tokens: dict[str, str]
    lab_token: str
    level: str = "1.30"
    spec: dict[str, Any] = field(default_factory=dict)
    part: str = "postgres"
    images: tuple[LabImage, ...] = ()
    beside: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class Process:
    """A host process, identified by PID and start time so that PID reuse is detected."""

    pid: int
    started: str

    def alive(self) -> bool:
        """Return whether this process still runs; another process that reuses its PID does not count."""
        return start_time(self.pid) == self.started


def start_time(pid: int) -> str | None:
    """Return the kernel's start time of a process, or None if the process is gone or a zombie."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rsplit(")", 1)[1].split()
    except OSError, IndexError:
        return None
    if fields[_STAT_STATE] in {"Z", "X"}:
        return None
    return fields[_STAT_START_TIME]


@dataclass(frozen=True)
class StateDir:
    """The folder of one lab."""

    root: Path

    @property
    def name(self) -> str:
        """The lab's name."""
        return self.root.name

    @property
    def kubeconfig(self) -> Path:
        """The kubeconfig, readable by its owner only."""
        return self.root / "kubeconfig"

    @property
    def log(self) -> Path:
        """The supervisor's log."""
        return self.root / "supervisor.log"

    @property
    def world(self) -> Path:
        """Mount point of everything that must vanish with the supervisor."""
        return self.root / "w"

    @property
    def object_store(self) -> Path:
        """The folder that stands in for an object store, with one folder for each bucket."""
        return self.root / "object-store"

    @property
    def ca(self) -> Path:
        """The certificate of the API's authority."""
        return self.root / "ca.crt"

    def create(self) -> None:
        """Make the folder; refuse if a lab of this name is already there."""
        self.root.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        try:
            self.root.mkdir(mode=0o700)
        except FileExistsError:
            raise LabError(
                f"lab {self.name!r} is already there: `hasteward lab down --name {self.name}` first"
            ) from None
        self.world.mkdir(mode=0o700)

    def write(self, name: str, content: str | bytes) -> Path:
        """Atomically write a file that only its owner can read, and return its path."""
        path = self.root / name
        data = content.encode() if isinstance(content, str) else content
        partial = path.with_name(path.name + ".new")
        descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as stream:
            stream.write(data)
        partial.replace(path)
        return path

    def save_config(self, config: LabConfig) -> None:
        """Save the lab's configuration."""
        self.write("config.json", json.dumps(asdict(config), indent=1))

    def load_config(self) -> LabConfig:
        """Load the lab's configuration."""
        try:
            data: dict[str, Any] = json.loads((self.root / "config.json").read_bytes())
        except FileNotFoundError:
            raise LabError(f"there is no lab {self.name!r}; `hasteward lab up` makes one") from None
        rows = data.pop("images", ())
        images = tuple(LabImage(row["name"], tuple(row["command"]), tuple(row["folders"])) for row in rows)
        return LabConfig(**data, images=images)

    def save_process(self, process: Process) -> None:
        """Save the identity of the supervisor process."""
        self.write("process.json", json.dumps(asdict(process)))

    def load_process(self) -> Process | None:
        """Load the identity of the supervisor process; None if it was never started."""
        try:
            return Process(**json.loads((self.root / "process.json").read_bytes()))
        except OSError, ValueError, TypeError:
            return None

    def remove(self) -> None:
        """Delete the lab's folder, and also the parent folder if no other lab is left in it."""
        shutil.rmtree(self.root, ignore_errors=True)
        try:
            self.root.parent.rmdir()
        except OSError:
            return


def home() -> Path:
    """Return the folder of this user's labs. Its path is short because socket paths are limited in length."""
    chosen = os.environ.get("HASTEWARD_LAB_HOME")
    return Path(chosen) if chosen else Path(f"/tmp/hasteward-lab-{os.getuid()}")


def state_dir(name: str) -> StateDir:
    """Return the folder of the named lab, whether or not it exists."""
    if not _NAME.fullmatch(name):
        raise LabError(f"{name!r} is no name for a lab: lower-case letters, digits and '-', at most 32")
    return StateDir(home() / name)


def all_labs() -> list[StateDir]:
    """Return the folders of all labs of this user, sorted by name."""
    if not home().is_dir():
        return []
    return [StateDir(path) for path in sorted(home().iterdir()) if path.is_dir()]
