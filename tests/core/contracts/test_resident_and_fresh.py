"""A command in a resident shell has the outcome of one in a fresh process, whatever has changed meanwhile."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from ssh_server import logins, needs_login_shells, needs_ssh

from hasteward.ports.context import EngineContext, Tuning
from hasteward.ports.host import HostRef
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.shells import ResidentShells
from hasteward_kit.processes.streaming import upload
from hasteward_testing.toy.world import ToyWorld
from hasteward_via.processes import HostProcesses

pytestmark = pytest.mark.full_setup
#: what the shells and the commands of this test use
PROGRAMS = ("cat", "cut", "head", "nice", "sha256sum", "b2sum", "openssl", "sleep", "tee", "timeout")


@dataclass
class Site:
    """Commands start in `work`. Their PATH is `first` and `second`, as each login reads in `profile`."""

    root: Path
    context: EngineContext
    place: HostRef

    @property
    def work(self) -> Path:
        return self.root / "work"

    def group(self) -> int:
        """Return the process group of the resident shell."""
        return int(capture(self.context, self.place, ["sh", "-c", "cut -d ' ' -f 5 /proc/$$/stat"]).stdout)

    def install(self, program: Path) -> None:
        program.parent.mkdir(exist_ok=True)
        program.write_text(f"#!/bin/sh\necho {program.parent.name}\n")
        program.chmod(0o755)

    def outcomes(self, context: EngineContext) -> list[object]:
        commands = [["tool"], ["cat", "notes"], ["sh", "-c", "pwd -P"], ["sh", "-c", "echo $0", "x" * 2000]]
        answers = [capture(context, self.place, argv) for argv in commands]
        argv = ["sh", "-c", "read -r line; echo $line"]
        proof = upload(
            context, self.place, argv, [b"data\n"], what="x", algorithm=Algorithm.SHA256, short=True
        )
        assert proof.said.endswith("data\n")
        return [(answer.stdout, answer.exit_status) for answer in answers]


def move_folder(site: Site) -> None:
    site.work.rename(site.root / "moved")


def replace_folder(site: Site) -> None:
    move_folder(site)
    site.work.mkdir()
    (site.work / "notes").write_text("new")


def delete_folder(site: Site) -> None:
    shutil.rmtree(site.work)


def move_programs(site: Site) -> None:
    for program in (site.root / "first").iterdir():
        program.rename(site.root / "second" / program.name)


def remove_optional_programs(site: Site) -> None:
    for name in ("nice", "sha256sum", "b2sum"):
        (site.root / "first" / name).unlink()


def change_path_of_login(site: Site) -> None:
    (site.root / "first" / "tool").unlink()
    site.install(site.root / "third" / "tool")
    with (site.root / "profile").open("a") as profile:
        profile.write(f"PATH=$PATH:{site.root}/third\n")


def end_login(site: Site) -> None:
    os.killpg(site.group(), signal.SIGHUP)


def cut_connection(site: Site) -> None:
    """Kill the shell's parent if that is sshd, and otherwise the shell."""
    shell = site.group()
    parent = int(Path(f"/proc/{shell}/stat").read_text().rpartition(")")[2].split()[1])
    os.kill(shell if parent == os.getpid() else parent, signal.SIGKILL)


@pytest.fixture(scope="module")
def ssh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, ...]]:
    with logins(tmp_path_factory.mktemp("ssh")) as server:
        yield server.prefix("dash")


@pytest.fixture(
    params=["local", "bash", "busybox", pytest.param("ssh", marks=[needs_ssh, needs_login_shells])]
)
def site(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """Local pipes; a script, behind which `sh` is the given shell; or a login that enters `work` by name."""
    first = tmp_path / "first"
    for folder in (first, tmp_path / "second", tmp_path / "work"):
        folder.mkdir()
    for name in PROGRAMS:
        (first / name).symlink_to(str(shutil.which(name)))
    (first / "sh").symlink_to(
        str(shutil.which(request.param.replace("local", "dash").replace("ssh", "dash")))
    )
    (tmp_path / "work" / "notes").write_text("old")
    path = f"{first}:{tmp_path}/second"
    (tmp_path / "profile").write_text(f"PATH={path}\n")
    (tmp_path / "login").write_text(f'#!/bin/sh\n. {tmp_path}/profile\nexec "$@"\n')
    (tmp_path / "login").chmod(0o755)
    prefix: tuple[str, ...] = (str(tmp_path / "login"),)
    if request.param == "ssh":
        (tmp_path / "profile").write_text(f"PATH={path}\ncd {tmp_path}/work 2>/dev/null || cd /\n")
        prefix = (*request.getfixturevalue("ssh"), *prefix)
    else:
        monkeypatch.chdir(tmp_path / "work")
    if request.param == "local":
        prefix = ("env", f"PATH={path}")
    with contextlib.closing(ResidentShells()) as shells:
        host = HostProcesses(os.environ, tmp_path / "locks")
        context = replace(ToyWorld().context(), host=host, tuning=Tuning(60), shells=shells)
        site = Site(tmp_path, context, HostRef(prefix))
        site.install(first / "tool")
        yield site


@pytest.mark.parametrize(
    "change",
    [
        move_folder,
        replace_folder,
        delete_folder,
        move_programs,
        remove_optional_programs,
        change_path_of_login,
        end_login,
        cut_connection,
    ],
)
def test_a_resident_shell_answers_like_a_fresh_process(site: Site, change: Callable[[Site], None]) -> None:
    site.outcomes(site.context)

    change(site)

    assert site.outcomes(site.context) == site.outcomes(replace(site.context, shells=None))
