"""Explain why a command prefix has not started our shell, and suggest a prefix that does.

A prefix is refused only after it was tried. Its words alone prove nothing: ``su`` works with the right
options, and any program may be a wrapper script.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from itertools import pairwise
from pathlib import PurePosixPath

from hasteward.domain.errors import InvalidInput
from hasteward.domain.hosts.command_secrets import masked_words, secrets_in
from hasteward.domain.hosts.prefix import command_line, has_ssh, ssh_destination

_POSIX_SHELLS = frozenset({"sh", "ash", "bash", "dash", "ksh", "zsh"})
_SHELLS = _POSIX_SHELLS | {"fish", "csh", "tcsh"}
_SU_VALUE_OPTIONS = frozenset({"-s", "--shell", "-g", "--group", "-G", "-w", "-c", "--command"})
_SUDO_USER = re.compile(r" (?:-[A-Za-z]*?u ?|--user[= ])(\S+)")
_SUDO_OPTIONS = re.compile(r"^( -[A-Za-z]*?[ug] ?\S+| --(user|group) \S+| -\S+| \w+=\S*)*")
#: the words of sudo and of sudo-rs
_SUDO_REFUSAL = re.compile(
    r"(a password|a terminal|interactive authentication) is required|no tty present"
    r"|not allowed to (execute|run)|may not run|not in the sudoers file|I'm afraid I can't do that"
    r"|incorrect authentication attempts",
    re.IGNORECASE,
)
_NO_LOGIN = re.compile(r"account is currently not available|allows sftp connections only")
_NO_TERMINAL = re.compile(r"input device is not a TTY|cannot attach stdin to a TTY-enabled container")
_NO_SH = re.compile(r"""['"\u2018 ]sh['"\u2019]?: .*(not found|No such file)""")
#: Above this, ssh reports a signal or a failure of its own, such as a lost connection.
_HIGHEST_COMMAND_STATUS = 128
_OUTPUT_SHOWN = 300


class Symptom(Enum):
    """What went wrong when a prefix was tried."""

    #: the prefix has ended before our shell spoke
    ENDED = auto()
    #: a shell has taken our input for commands
    INPUT_RAN = auto()
    ARGUMENTS_CHANGED = auto()
    NO_INPUT = auto()
    TERMINAL = auto()


@dataclass(frozen=True, slots=True)
class Trial:
    """A failed try of a prefix. If it has ended, `output` is what it printed, on stdout and stderr."""

    symptom: Symptom
    exit_status: int | None = None
    output: str = ""


def explain(prefix: Sequence[str], trial: Trial) -> InvalidInput | None:
    """Return the error for a prefix that cannot work.

    Return None if the failure may pass, like a host that is down or a container that is stopped.
    """
    if trial.exit_status is not None and trial.exit_status > _HIGHEST_COMMAND_STATUS:
        return None
    words = masked_words(prefix)
    if corrected := _without_su(words) or _with_arguments_passed(words):
        return InvalidInput(
            "the command prefix does not pass arguments on: su and the -c of a shell take a command as one"
            " word, and runuser needs -- before it",
            hint=f"use {_as_flag(corrected)}",
            code="via.one_word",
        )
    if trial.symptom is Symptom.ENDED and not _NO_TERMINAL.search(trial.output):
        return _explain_end(words, trial, _excerpt(trial.output, prefix))
    if trial.symptom is Symptom.ARGUMENTS_CHANGED:
        return InvalidInput(
            "the command prefix changes the arguments of its command",
            hint='a script must run its arguments as "$@"; a program that logs in like ssh must be called'
            " ssh, for example through a symbolic link",
            code="via.arguments",
        )
    if trial.symptom is Symptom.INPUT_RAN:
        return InvalidInput(
            "the command prefix starts a shell that reads its input, instead of the command",
            hint='a script must run its arguments as "$@", and a start-up file such as ~/.bashrc may start'
            " another shell only for interactive logins",
            code="via.other_shell",
        )
    if trial.symptom is Symptom.NO_INPUT:
        return InvalidInput(
            "the command prefix passes no input to its command",
            hint="give -i to the exec of docker, podman or kubectl, and omit -n from ssh",
            code="via.no_input",
        )
    return InvalidInput(
        "the command prefix asks for a terminal, which would change the data",
        hint="omit -t, as in --via 'docker exec -i NAME'; docker compose exec needs -T",
        code="via.terminal",
    )


def _explain_end(words: Sequence[str], trial: Trial, output: str) -> InvalidInput | None:
    """Return the error for a prefix that has ended without starting sh, or None if that may pass."""
    sudo = _last_position(words, {"sudo", "sudo-rs"})
    refusal = _SUDO_REFUSAL.search(trial.output)
    if sudo is not None and refusal:
        return _sudo_refusal(words[:sudo], words[sudo + 1 :], refusal[0])
    # A program before or after ssh, such as sshpass or docker, may have failed by itself.
    is_only_ssh = has_ssh(words) and not has_ssh(words[1:]) and words[-1] == ssh_destination(words)
    if is_only_ssh or (has_ssh(words) and _NO_LOGIN.search(trial.output)):
        return InvalidInput(
            f"the login shell on {ssh_destination(words)} does not start sh ({output})",
            hint="give that account a login shell (usermod -s /bin/sh), or log in as another account:"
            f" {_as_flag(_with_other_login(words))}",
            code="via.login_shell",
        )
    if trial.exit_status == 0 or _NO_SH.search(trial.output):
        return InvalidInput(
            f"the command prefix does not start sh ({output})",
            hint='sh must be installed where the prefix leads, and a script must run its arguments as "$@"',
            code="via.no_shell",
        )
    return None


def _sudo_refusal(before: Sequence[str], after: Sequence[str], reason: str) -> InvalidInput:
    """Return the error for a sudo that refuses. `before` and `after` are the words around it."""
    text = "".join(f" {word}" for word in after)
    command = _SUDO_OPTIONS.sub("", text)
    named_user = _SUDO_USER.search(text.removesuffix(command))
    user = named_user[1] if named_user else "root"
    program = PurePosixPath("/usr/bin", command.split()[0] if command else "/bin/sh")
    alternative = ""
    if named_user and not command:
        alternative = f"; or log in to the database with a password, and omit sudo: {_as_flag(before)}"
    return InvalidInput(
        f"sudo refuses {program.name}, through which every client program is started ({reason})",
        hint=f"allow it in sudoers: ACCOUNT ALL=({user}) NOPASSWD: {program}{alternative}",
        code="via.sudo_refused",
    )


def _without_su(words: tuple[str, ...]) -> list[str] | None:
    """Correct a prefix whose su or runuser lacks the ``--`` that ends its options. Return None for others."""
    position = _last_position(words, {"su", "runuser"})
    if position is None or "--" in words[position:]:
        return None
    before, options = list(words[:position]), words[position + 1 :]
    if options[:1] == ("-u",):
        return [*before, words[position], *options[:2], "--", *options[2:]]
    user = "root"
    for previous, word in pairwise(words[position:]):
        if not word.startswith("-") and previous not in _SU_VALUE_OPTIONS:
            user = word
            break
    # Many images lack runuser.
    if "exec" in before and _last_position(before, {"docker", "podman"}) is not None:
        after_exec = before.index("exec") + 1
        return [*before[:after_exec], "-u", user, *before[after_exec:]]
    return [*before, "runuser", "-u", user, "--"]


def _with_arguments_passed(words: Sequence[str]) -> list[str] | None:
    """Complete a prefix that ends with a shell and its options, like ``bash -lc``. Return None for others."""
    position = _last_position(words, _SHELLS)
    if position is None:
        return None
    before, shell, options = words[:position], words[position], words[position + 1 :]
    if not re.fullmatch(r"(-\S+ )*-[a-z]*c", " ".join(options)):
        return None
    if PurePosixPath(shell).name not in _POSIX_SHELLS:
        shell, options = "sh", ["-lc"]
    return command_line(before, [shell, *options, 'exec "$@"', "sh"])


def _with_other_login(words: Sequence[str]) -> list[str]:
    """Return a prefix that logs in as ADMIN, and then becomes the account that `words` logs in as."""
    destination = ssh_destination(words)
    position = words.index(destination)
    before, after = list(words[:position]), words[position + 1 :]
    account, _, host = destination.removeprefix("ssh://").rpartition("@")
    if "-l" in before:
        option = before.index("-l")
        account = before[option + 1]
        del before[option : option + 2]
    scheme = "ssh://" if destination.startswith("ssh://") else ""
    return [*before, f"{scheme}ADMIN@{host}", *(after or ["sudo", "-u", account or "ACCOUNT"])]


def _last_position(words: Sequence[str], programs: Collection[str]) -> int | None:
    """Return the position of the last word that names one of the `programs`, or None."""
    for position in reversed(range(len(words))):
        if "=" not in words[position] and PurePosixPath(words[position]).name in programs:
            return position
    return None


def _as_flag(words: Sequence[str]) -> str:
    """Return ``--via PREFIX`` as it is typed in a shell."""
    prefix = " ".join(map(_typed, words))
    if "'" in prefix:
        return '--via "' + re.sub(r'(["$`\\])', r"\\\1", prefix) + '"'
    return f"--via '{prefix}'"


def _typed(word: str) -> str:
    """Quote a word of a prefix. ``--via`` expands nothing, so only spaces, quotes and backslashes need it."""
    return word if re.fullmatch(r"""[^\s'"\\]+""", word) else shlex.quote(word)


def _excerpt(output: str, prefix: Sequence[str]) -> str:
    """Return the end of what a prefix has printed, in one line and without its secrets."""
    for secret in sorted(secrets_in(prefix), key=len, reverse=True):
        output = output.replace(secret, "***")
    return " ".join(output.split())[-_OUTPUT_SHOWN:] or "it has printed nothing"
