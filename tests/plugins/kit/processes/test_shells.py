"""Short commands that share a resident shell: locally, and behind a prefix, in every installed shell."""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from hasteward.domain.errors import RunFailed, Unproven
from hasteward.ports.context import EngineContext, Tuning
from hasteward.ports.host import HostRef
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.questions import Captured, Question, capture, capture_each
from hasteward_kit.processes.shells import ResidentShells
from hasteward_kit.processes.streaming import stream_mark, upload
from hasteward_testing.toy.world import ToyWorld
from hasteward_via.processes import HostProcesses

SHELLS = [shell for shell in ("dash", "bash", "busybox") if shutil.which(shell)]
#: prints the process group, which has the number of the process that we have started
GROUP = "cut -d ' ' -f 5 /proc/$$/stat"
EVERY_BYTE = os.fsdecode(bytes(range(1, 256)))


@dataclass
class Site:
    context: EngineContext
    place: HostRef
    shells: ResidentShells

    def ask(self, script: str, *words: str, feed: str = "") -> Captured:
        return capture(self.context, self.place, ["sh", "-c", script, "sh", *words], feed=feed)

    def group(self) -> int:
        return int(self.ask(GROUP).stdout)

    def behind(self, script: str) -> Site:
        """The same site behind a prefix, whose `script` runs the command with ``"$@"``."""
        return replace(self, place=HostRef(("sh", "-c", script, "sh", *self.place.prefix), "there"))


@pytest.fixture
def here(tmp_path: Path) -> Iterator[Site]:
    with contextlib.closing(ResidentShells()) as shells:
        host = HostProcesses(os.environ | {"LC_ALL": "C.UTF-8"}, tmp_path / "locks")
        yield Site(
            replace(ToyWorld().context(), host=host, tuning=Tuning(60), shells=shells), HostRef(), shells
        )


@pytest.fixture(params=["local", *SHELLS])
def site(request: pytest.FixtureRequest, here: Site, tmp_path: Path) -> Site:
    """Local pipes, or a prefix that is not known to be local, behind which `sh` is the given shell."""
    if request.param == "local":
        return here
    (tmp_path / "sh").symlink_to(str(shutil.which(request.param)))
    return here.behind(f'shift; exec {tmp_path}/sh "$@"')


def processes_of(group: int) -> list[str]:
    found = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, _parent, its_group = stat.read_text().rpartition(")")[2].split()[:3]
            if its_group == str(group) and state != "Z":
                found.append(stat.parent.name)
    return found


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_commands_share_a_shell_and_each_has_its_own_answer(site: Site) -> None:
    group = site.group()

    failed = site.ask("printf 'a\\0b'; printf why >&2; exit 3")
    killed = site.ask("kill -KILL $$")
    late = site.ask("{ sleep .2; echo late; } & echo early")
    quiet = site.ask("cat")

    assert (failed.stdout, failed.stderr, failed.exit_status) == (b"a\0b", "why", 3)
    assert killed.exit_status == 137
    assert late.stdout == b"early\nlate\n"
    assert (quiet.stdout, quiet.stderr, quiet.exit_status) == (b"", "", 0)
    assert capture(site.context, site.place, ["./no-such-program"]).exit_status == 127
    assert site.group() == group
    site.shells.close()
    assert processes_of(group) == []


def test_any_bytes_survive_in_arguments_and_feeds(site: Site) -> None:
    words = ["", "\n", "-n", "it's $HOME `id` \\ * %s\n\n", EVERY_BYTE, "-é\n\n", "é'" * 8000, "x y\n" * 8000]
    feed = "pä'ss \udcff\\n $x\n\n" * 3000

    assert site.ask('printf "%s\\0" "$@"', *words).stdout.split(b"\0")[:-1] == list(map(os.fsencode, words))
    assert site.ask("cat /dev/stdin", feed=feed).stdout == os.fsencode(feed)


def test_a_feed_is_in_no_argument_or_environment_and_not_given_to_the_next_command(site: Site) -> None:
    group = site.group()

    assert site.ask("cat; env", feed="canary-41").stdout.count(b"canary-41") == 1
    assert b"canary-41" not in site.ask("cat; env").stdout
    for name in ("cmdline", "environ"):
        assert b"canary-41" not in Path(f"/proc/{group}/{name}").read_bytes()


def test_commands_start_in_the_folder_of_the_login_which_an_idle_shell_leaves(site: Site) -> None:
    assert os.fsdecode(site.ask("pwd -P").stdout) == f"{Path.cwd()}\n"
    assert Path(f"/proc/{site.group()}/cwd").readlink() == Path("/")


def test_commands_overlap_in_one_thread_and_in_several(site: Site, tmp_path: Path) -> None:
    def meeting(mine: str, other: str) -> Question:
        script = f"cd {tmp_path}; : >{mine}; until [ -e {other} ]; do sleep .02; done; printf {mine}"
        return Question(site.place, ["sh", "-c", script])

    each = capture_each(site.context, [meeting("a", "b"), meeting("b", "a")])
    with ThreadPoolExecutor() as threads:
        questions = (meeting("c", "d"), meeting("d", "c"))
        each += threads.map(lambda question: capture(site.context, site.place, question.argv), questions)

    assert [getattr(answer, "stdout", answer) for answer in each] == [b"a", b"b", b"c", b"d"]


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
def test_a_shell_that_has_died_while_idle_is_replaced(site: Site, how: signal.Signals) -> None:
    group = site.group()
    os.killpg(group, how)
    until(lambda: not processes_of(group))

    assert site.group() != group


def test_a_shell_that_hangs_while_idle_is_replaced(here: Site) -> None:
    group = here.group()
    os.killpg(group, signal.SIGSTOP)

    assert here.group() != group
    until(lambda: not processes_of(group))


@pytest.mark.parametrize("how", ["KILL", "TERM"])
def test_a_command_whose_shell_is_killed_fails_and_is_not_run_again(
    site: Site, how: str, tmp_path: Path
) -> None:
    group = site.group()

    with pytest.raises(RunFailed, match=r"sh [io]n .* failed: command"):
        site.ask(f"echo ran >>{tmp_path}/log; echo some; kill -{how} 0; sleep 60")

    assert site.group() != group
    assert (tmp_path / "log").read_text() == "ran\n"


def test_a_command_that_stalls_or_says_too_much_is_ended(site: Site) -> None:
    stalling = site.group()
    with pytest.raises(Unproven, match=r"no data was transferred for 2 s\): waiting"):
        replace(site, context=replace(site.context, tuning=Tuning(2))).ask("echo waiting >&2; sleep 600")
    talking = site.group()
    with pytest.raises(Unproven, match="more than 1000 bytes"):
        capture(site.context, site.place, ["yes"], limit=1000)
    with pytest.raises(Unproven, match="more than 3 bytes"):
        capture(site.context, site.place, ["echo", "abc"], limit=3)

    assert capture(site.context, site.place, ["echo", "abc"], limit=4).stdout == b"abc\n"
    until(lambda: not processes_of(stalling) + processes_of(talking))


@pytest.mark.parametrize(
    ("filter_", "code"),
    [
        ("sed -u s/Q/X/", "proof.digest"),
        ("sed -u /Q/d", "proof.digest"),
        ("sed -u '/ status /d'", "proof.no_trailer"),
        ("sed -u '/Q/q'", "proof.no_trailer"),
    ],
)
def test_an_answer_that_is_changed_or_cut_off_is_unproven(here: Site, filter_: str, code: str) -> None:
    with pytest.raises(Unproven) as caught:
        here.behind(f'"$@" | {filter_}').ask("echo Q; sleep .2")

    assert caught.value.code == code


@pytest.mark.parametrize("edit", ["s/harmless/harm/", "/harmless/{s/less.*//;q}"])
def test_a_command_that_is_cut_on_its_way_does_not_run(here: Site, edit: str, tmp_path: Path) -> None:
    cutting = HostRef(("bash", "-c", f'exec "$@" < <(exec sed -u "{edit}" 2>/dev/null)', "sh"))

    with pytest.raises(RunFailed, match="command exited with 1"):
        capture(here.context, cutting, ["touch", f"{tmp_path}/harmless"])

    assert not list(tmp_path.glob("harm*"))


def test_a_prefix_that_drops_stderr_gets_a_process_for_each_command(here: Site) -> None:
    silent = here.behind('exec "$@" 2>/dev/null')

    assert silent.group() != silent.group()


def test_a_prefix_that_fails_is_tried_once_and_says_why(here: Site, tmp_path: Path) -> None:
    with pytest.raises(RunFailed, match="sh in there failed: command exited with 255: denied"):
        here.behind(f"echo tried >>{tmp_path}/log; echo denied >&2; exit 255").ask("true")

    assert (tmp_path / "log").read_text() == "tried\n"


def test_a_command_that_no_shell_can_take_gets_its_own_process(here: Site) -> None:
    assert here.ask("wc -c", feed="x" * 1_100_000).stdout == b"1100001\n"


def test_a_process_that_a_command_has_left_behind_outlives_the_shell(site: Site) -> None:
    server = int(site.ask("sleep 600 >/dev/null 2>&1 & echo $!").stdout)
    group = site.group()
    site.shells.close()
    try:
        assert processes_of(group) == [str(server)]
    finally:
        os.kill(server, signal.SIGKILL)


def test_short_uploads_share_a_shell_that_the_next_run_would_end(site: Site) -> None:
    def send(script: str, known: str = "") -> str:
        argv = ["sh", "-c", script]
        proof = upload(
            site.context,
            site.place,
            argv,
            [b"\xc3\xa9", b"\n.\n"],
            what="the load",
            algorithm=Algorithm.SHA256,
            feed="secret",
            short=True,
            known=known,
        )
        assert (proof.length, proof.digest) == (5, hashlib.sha256("é\n.\n".encode()).hexdigest())
        return proof.said

    group = int(send(f"cat >/dev/null; {GROUP}"))

    assert send("cat /dev/fd/7 /dev/stdin") == "secret\né\n.\n"
    assert stream_mark(site.place, site.context.host).encode() in Path(f"/proc/{group}/cmdline").read_bytes()
    with pytest.raises(RunFailed, match=r"the load [io]n .* exited with 7: full") as caught:
        send("echo full >&2; exit 7")
    failure = caught.value
    assert (failure.program_task, failure.program_status, failure.program_stderr) == ("the load", 7, "full")
    with pytest.raises(Unproven, match="ended before it had read all data"):
        upload(
            site.context,
            site.place,
            ["true"],
            [b"x" * 200_000],
            what="x",
            algorithm=Algorithm.SHA256,
            short=True,
        )
    with pytest.raises(Unproven, match="is not the one here"):
        send("cat", known="0" * 64)
    assert int(send(f"cat >/dev/null; {GROUP}")) == group


@pytest.mark.parametrize(
    "last", ["os.kill(os.getpid(), 9)", "ask(f'kill -9 {os.getpid()}; exec sleep 600')"], ids=["idle", "busy"]
)
def test_a_run_that_is_killed_leaves_no_process(site: Site, last: str) -> None:
    code = f"""
import os
from dataclasses import replace
from pathlib import Path
from hasteward_via.processes import HostProcesses
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.shells import ResidentShells
from hasteward.ports.context import EngineContext, Run
from hasteward.ports.host import HostRef
host = HostProcesses(os.environ, Path(os.devnull))
context = EngineContext(None, None, None, Run("r", None), None, host=host, shells=ResidentShells())
def ask(script):
    return capture(context, HostRef({site.place.prefix!r}), ["sh", "-c", script]).stdout
os.write(1, ask({GROUP!r}))
{last}
"""
    killed = subprocess.run([sys.executable, "-c", code], capture_output=True, check=False)

    assert killed.returncode == -signal.SIGKILL, killed.stderr
    until(lambda: not processes_of(int(killed.stdout)))


def test_idle_shells_exit_although_their_input_stays_open_but_a_busy_one_stays(
    here: Site, tmp_path: Path
) -> None:
    """As after the death of a kubelet."""
    sites = []
    for shell in SHELLS:
        (tmp_path / shell).mkdir()
        (tmp_path / shell / "sh").symlink_to(str(shutil.which(shell)))
        sites.append(here.behind(f'shift; exec {tmp_path}/{shell}/sh "$@"'))
    waiting = f": >{tmp_path}/$1; until [ -e {tmp_path}/go ]; do sleep .1; done; sleep 3; echo done"
    with ThreadPoolExecutor() as threads:
        busy = [threads.submit(site.ask, waiting, f"busy{number}") for number, site in enumerate(sites)]
        try:
            until(lambda: len(list(tmp_path.glob("busy[0-9]"))) == len(sites))
            idle = [site.group() for site in sites]
            until(lambda: not any(map(processes_of, idle)))
        finally:
            (tmp_path / "go").touch()

    assert {answer.result().stdout for answer in busy} == {b"done\n"}
