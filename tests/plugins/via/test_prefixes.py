"""Real command prefixes: each works, or is refused before its command runs, with a prefix that works."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from ssh_server import LOGIN_SHELLS, Logins, logins, needs_login_shells, needs_ssh

from hasteward.domain.errors import InvalidInput, RunFailed
from hasteward.ports.context import EngineContext, Tuning
from hasteward.ports.host import HostRef
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.streaming import upload
from hasteward_testing.toy.world import ToyWorld
from hasteward_via.processes import HostProcesses

pytestmark = [pytest.mark.full_setup, needs_ssh, needs_login_shells]
WORDS = [
    "",
    "\n",
    "a\n\nb\n",
    "it's !x \\ \\\\ \\n",
    "=ls",
    "%self",
    "~",
    "{a,b}",
    "$HOME `id` *",
    "-c",
    "ünï",
]
WORDS.append(os.fsdecode(bytes(range(1, 256))))
NOISY_START_UP = {
    ".bashrc": "echo Welcome",
    ".zshenv": "setopt rc_quotes; printf Welcome",
    ".tcshrc": "set backslash_quote; echo Welcome",
    ".config/fish/config.fish": "echo Welcome",
}


@pytest.fixture(scope="module")
def ssh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Logins]:
    with logins(tmp_path_factory.mktemp("ssh")) as server:
        yield server


@pytest.fixture
def context(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> EngineContext:
    monkeypatch.chdir("/")  # which every account may enter
    host = HostProcesses(
        os.environ | {"PATH": f"{os.environ['PATH']}:/usr/sbin", "LC_ALL": "C.UTF-8"}, tmp_path
    )
    return replace(ToyWorld().context(), host=host, tuning=Tuning(60))


def assert_works(context: EngineContext, prefix: Sequence[str], user: str = "root") -> None:
    """Check the first command, which passes the gate, and a later one, in the other direction."""
    place = HostRef(tuple(prefix))
    argv = ["sh", "-c", 'id -un\nprintf "%s\\0" "$@"', "sh", *WORDS]
    expected = os.fsencode(f"{user}\n" + "".join(f"{word}\0" for word in WORDS))

    assert capture(context, place, argv).stdout == expected
    argv[2] = f"{{ {argv[2]}; cat /dev/fd/7 -; }} | od -An -v -tx1"
    proof = upload(context, place, argv, [b"data"], what="x", algorithm=Algorithm.SHA256, feed="secret")
    assert bytes.fromhex(proof.said.removeprefix("banner")) == expected + b"secret\ndata"


def refusal(context: EngineContext, prefix: Sequence[str], tmp_path: Path) -> InvalidInput:
    with pytest.raises(InvalidInput) as refused:
        capture(context, HostRef(tuple(prefix)), ["sh", "-c", f"\ntouch {tmp_path}/ran\n"])
    assert not (tmp_path / "ran").exists()
    return refused.value


def suggested(error: InvalidInput) -> list[str]:
    """Return the prefix in a hint, after a user's shell and hasteward have each read it."""
    flag = error.hint[error.hint.index("--via ") :]
    typed = subprocess.run(["sh", "-c", f'set -- {flag}; printf %s "$2"'], capture_output=True, check=True)
    return shlex.split(typed.stdout.decode())


@pytest.mark.parametrize("shell", LOGIN_SHELLS)
def test_each_login_shell_passes_any_argument(context: EngineContext, ssh: Logins, shell: str) -> None:
    assert_works(context, ssh.prefix(shell))


def test_one_login_shell_leads_to_another(context: EngineContext, ssh: Logins) -> None:
    assert_works(context, [*ssh.prefix("fish"), *ssh.prefix("tcsh")])


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish", "tcsh"])
def test_start_up_files_may_print_and_change_the_quoting(
    context: EngineContext, ssh: Logins, shell: str
) -> None:
    for name, text in NOISY_START_UP.items():
        (ssh.home / name).parent.mkdir(parents=True, exist_ok=True)
        (ssh.home / name).write_text(f"{text}\n")
    try:
        assert_works(context, ssh.prefix(shell))
    finally:
        for name in NOISY_START_UP:
            (ssh.home / name).unlink()


@pytest.mark.parametrize(
    ("prefix", "user"),
    [
        ("env A=b nice", "root"),
        ("runuser -u nobody --", "nobody"),
        ("setpriv --reuid=nobody", "nobody"),
        ("chroot /", "root"),
        ("nsenter setsid -w", "root"),
        ("busybox env", "root"),
        ("""su -s /bin/sh nobody -c 'exec "$@"' -- sh""", "nobody"),
        ("""sh -c 'sleep 1; echo banner >&2; "$@"' sh""", "root"),
        ("""sh -c 'echo "running $*"; exec "$@"' sh""", "root"),
        ("""bash -c 'exec bash -c "$(printf "%q " "$@")"' bash""", "root"),
    ],
)
def test_a_prefix_that_passes_its_arguments_works(context: EngineContext, prefix: str, user: str) -> None:
    assert_works(context, shlex.split(prefix), user)


@pytest.mark.parametrize(
    ("prefix", "user"),
    [
        ("su root -c", "root"),
        ("su - -s /bin/sh nobody -c", "nobody"),
        ("su nobody -c", "nobody"),
        ("runuser -u nobody", "nobody"),
        ("sh -c", "root"),
        ("bash -lc", "root"),
        ("fish -c", "root"),
        ("SSH bash -l -c", "root"),
        ("SSH su nobody -c", "nobody"),
    ],
)
def test_a_prefix_that_takes_one_word_is_corrected(
    context: EngineContext, ssh: Logins, tmp_path: Path, prefix: str, user: str
) -> None:
    error = refusal(context, shlex.split(prefix.replace("SSH", shlex.join(ssh.prefix("tcsh")))), tmp_path)

    assert error.code == "via.one_word"
    assert_works(context, suggested(error), user)


@pytest.mark.parametrize(
    ("script", "code"),
    [
        ('exec sh -c "$*"', "via.arguments"),
        ("exec $@", "via.no_shell"),
        ('exec bash -c "$@"', "via.other_shell"),
        ('exec "$@" </dev/null', "via.no_input"),
        ('PATH=/nowhere exec /usr/bin/env "$@"', "via.no_shell"),
    ],
)
def test_a_faulty_script_is_explained(context: EngineContext, tmp_path: Path, script: str, code: str) -> None:
    assert refusal(context, ["sh", "-c", script, "sh"], tmp_path).code == code


@pytest.mark.parametrize(("option", "code"), [("-tt", "via.terminal"), ("-n", "via.no_input")])
def test_an_option_of_ssh_that_breaks_the_pipes_is_explained(
    context: EngineContext, ssh: Logins, tmp_path: Path, option: str, code: str
) -> None:
    assert refusal(context, ["ssh", option, *ssh.prefix("bash")[1:]], tmp_path).code == code


def test_a_failure_that_may_pass_is_not_blamed_on_the_prefix(context: EngineContext) -> None:
    """Docker prints such errors on stdout."""
    stopped = HostRef(("sh", "-c", "printf 'cannot exec in a stopped container'; exit 126"))

    with pytest.raises(RunFailed, match="exited with 126: cannot exec in a stopped container"):
        capture(context, stopped, ["true"])


@pytest.mark.skipif(not shutil.which("sudo"), reason="needs sudo: make setup")
def test_an_account_without_a_shell_is_reached_through_another(
    context: EngineContext, ssh: Logins, tmp_path: Path
) -> None:
    error = refusal(context, ssh.prefix("nologin"), tmp_path)

    assert error.code == "via.login_shell"
    assert "This account is currently not available" in error.message
    assert_works(context, [word.replace("ADMIN", "bash") for word in suggested(error)])


@pytest.mark.skipif(not shutil.which("sudo"), reason="needs sudo: make setup")
@pytest.mark.parametrize("sudo", ["sudo -u daemon", "sudo -nHu daemon"])
def test_a_restricted_sudo_gets_a_rule_and_a_prefix_that_work(
    context: EngineContext, tmp_path: Path, sudo: str
) -> None:
    sudoers = tmp_path / "sudoers"
    sudoers.write_text("Defaults !fqdn\nnobody ALL=(daemon) NOPASSWD: /usr/bin/id\n")
    sudoers.chmod(0o440)
    own_sudoers = [
        "unshare",
        "--mount",
        "sh",
        "-c",
        f'mount --bind {sudoers} /etc/sudoers && exec "$@"',
        "sh",
    ]
    prefix = [*own_sudoers, "runuser", "-u", "nobody", "--", *sudo.split()]

    error = refusal(context, prefix, tmp_path)

    assert error.code == "via.sudo_refused"
    assert_works(context, suggested(error), "nobody")
    rule = re.findall("ACCOUNT ([^;]*)", error.hint)[0]
    with sudoers.open("a") as file:
        file.write(f"nobody {rule}\n")
    assert_works(context, prefix, "daemon")
