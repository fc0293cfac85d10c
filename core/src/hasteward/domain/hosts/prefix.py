"""Command prefixes such as ``ssh db1 docker exec -i db``: build command lines, and name the destination."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from pathlib import PurePosixPath

from hasteward.domain.hosts.command_secrets import masked_words
from hasteward.domain.hosts.quoting import quoted
from hasteward.domain.text import may_hold_secret

#: the options that take a value: of ssh, and of `exec` in docker, podman, compose and kubectl
_SSH_VALUE_OPTIONS = frozenset(f"-{letter}" for letter in "BbcDEeFIiJLlmOoPpQRSWw")
_EXEC_VALUE_OPTIONS = {"-u", "-e", "-w", "-n", "-c"} | {
    f"--{name}"
    for name in ("user", "env", "env-file", "workdir", "index", "namespace", "container", "context")
}
_WORDS_SHOWN = 2
#: a prefix that at most switches the account and enters a container of this machine's own daemon
_LOCAL_PREFIX = re.compile(
    r"((\S*/)?(runuser|sudo|doas)( -\w*u \S+| -\S*)* ?)?((\S*/)?(docker|podman)([ -]compose.*)? exec .*)?"
)
#: a prefix that only switches to another account of this machine
_ACCOUNT_PREFIX = re.compile(r"(runuser|sudo|doas)( -[Hn])* -u \w[\w.-]*( -[Hn])*( --)?")
#: Programs that start their command on this machine, with the pipes that they were given, and the words that
#: may stand before that command. Options that bring in a shell, a terminal or a prompt are left out:
#: ``sudo -i``, ``sudo -S``, ``env -S``, ``runuser --pty``, and runuser without ``-u``. In these patterns, a
#: space ends a word.
_ASSIGNMENTS = r"(\w+=\S* )*"
_ENV = rf"env (-i |--ignore-environment |-u \S+ |--unset=\S+ )*(-- )?{_ASSIGNMENTS}"
_SUDO_OPTION = (
    r"-[EHnP]+ |-[EHnP]*[ug] ?\S+ |--(user|group)[= ]\S+ |--(non-interactive|set-home|preserve-env(=\S+)?) "
)
_SUDO = rf"sudo ({_SUDO_OPTION})*{_ASSIGNMENTS}(-- )?"
_RUNUSER = r"runuser (-u ?|--user[= ])\S+ (-[gG] \S+ |-[mp] |--preserve-environment )*(-- )?"
_PIPES_ONLY = rf"((/(\S*/)?)?({_ENV}|{_SUDO}|{_RUNUSER}))*"
_SUDO_SHELL = re.compile(rf"(^|[ /])sudo ({_SUDO_OPTION})*(-[EHnP]*[is]|--login |--shell )")


def command_line(prefix: Sequence[str], argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` behind the prefix.

    `argv` is quoted once for every ssh in the prefix, because each remote shell removes one level of quoting.
    The prefix itself is used as the user wrote it.
    """
    words = list(argv)
    for word in prefix:
        if PurePosixPath(word).name == "ssh":
            words = [quoted(argument) for argument in words]
    return [*prefix, *words]


def place_name(prefix: Sequence[str]) -> str:
    """Return a short name for the destination of a command prefix.

    ``ssh db1 docker exec -i shop-db`` becomes ``shop-db on db1``. A prefix without host or container is named
    by its first words. The name must not contain a secret, because manifests and run records store it.
    """
    prefix = masked_words(prefix)
    container = container_name(prefix)
    host = ssh_destination(prefix).rpartition("@")[2]
    if container or host:
        return " on ".join(part for part in (container, host) if part)
    if only_switches_account(" ".join(prefix)):
        return " ".join(prefix)
    name = _abbreviate(prefix)
    return f"{prefix[0]} …" if may_hold_secret(name) else name


def _abbreviate(prefix: Sequence[str]) -> str:
    """Join the words of a prefix; of a long prefix, only the first words and an ellipsis."""
    if len(prefix) > _WORDS_SHOWN + 1:
        return " ".join([*prefix[:_WORDS_SHOWN], "…"])
    return " ".join(prefix)


def only_switches_account(prefix: str) -> bool:
    """Return whether a command prefix does nothing but switch the user, like ``runuser -u NAME --``."""
    return bool(_ACCOUNT_PREFIX.fullmatch(prefix))


def is_place(name: str, prefix: Sequence[str]) -> bool:
    """Return whether `name`, a stored result of `place_name`, refers to this command prefix."""
    if name == place_name(prefix):
        return True
    # Older releases also abbreviated a long prefix that only switches the account.
    is_long = len(prefix) > _WORDS_SHOWN + 1
    return is_long and only_switches_account(" ".join(prefix)) and name == _abbreviate(prefix)


def host_name(prefix: Sequence[str], this_machine: str) -> str:
    """Return the short name of the host that a prefix leads to, in a form that is valid as a namespace.

    ``ssh admin@db1.example.org`` gives ``db1``. Without ssh, the host is `this_machine`. An IP address is
    kept whole, because its first part does not tell hosts apart.
    """
    destination = ssh_destination(prefix) or this_machine
    host = destination.removeprefix("ssh://").rpartition("@")[2].lower()
    is_ip_address = re.fullmatch(r"[\d.]+(:\d+)?|.*:.*:.*", host)
    short = host if is_ip_address else re.split("[.:]", host)[0]
    return re.sub("[^a-z0-9]+", "-", short)[:63].strip("-")


def stays_here(prefix: Sequence[str]) -> bool:
    """Return whether a prefix leads neither to another host nor into a container."""
    return not (container_name(prefix) or ssh_destination(prefix))


def is_this_machine(prefix: Sequence[str]) -> bool:
    """Return whether a prefix surely leads to this machine, or into one of its containers."""
    return bool(_LOCAL_PREFIX.fullmatch(" ".join(prefix)))


def keeps_pipes(prefix: Sequence[str]) -> bool:
    """Return whether only pipes of this machine lie between us and a command behind the prefix.

    That holds for an empty prefix, and for any chain of env, sudo and runuser. A word that is not understood
    makes the answer False, because it may be a program that carries the data over a network.

    Without a terminal, sudo's ``use_pty`` changes nothing. If sudo logs input and output, it copies them from
    pipe to pipe; should it fail at that, the exit status or the end of the stream is missing.
    """
    words = [re.sub(r"\s", "?", word) or "?" for word in prefix]
    return bool(re.fullmatch(_PIPES_ONLY, "".join(f"{word} " for word in words)))


def local_path_variable(prefix: Sequence[str]) -> str:
    """Return the PATH that a prefix such as ``env PATH=/opt/db/bin`` sets on this machine; "" if none."""
    values = [word.removeprefix("PATH=") for word in prefix if word.startswith("PATH=")]
    return values[-1] if values and keeps_pipes(prefix) else ""


def has_ssh(prefix: Sequence[str]) -> bool:
    """Return whether a prefix logs in to a host with ssh."""
    return bool(ssh_destination(prefix))


def has_sudo_shell(prefix: Sequence[str]) -> bool:
    """Return whether a prefix has ``sudo -i`` or ``sudo -s``.

    These pass the command to a shell, quoted in a way that drops newlines and expands variables.
    """
    return bool(_SUDO_SHELL.search("".join(f"{word} " for word in prefix)))


def container_name(prefix: Sequence[str]) -> str:
    """Return the container, or the service of Compose, that a prefix leads into; "" if there is none."""
    return _operand(prefix, "exec", _EXEC_VALUE_OPTIONS)


def ssh_destination(prefix: Sequence[str]) -> str:
    """Return the ``[USER@]HOST`` of the first ssh in a prefix, or "" if there is no ssh."""
    return _operand(prefix, "ssh", _SSH_VALUE_OPTIONS)


def _operand(prefix: Sequence[str], command: str, with_value: Collection[str]) -> str:
    """Return the first positional argument after the word `command` in the prefix, or "" if there is none.

    `with_value` are the options that take a value, which is skipped too.
    """
    words = iter(prefix)
    # This search consumes the iterator up to and including `command`.
    if not any(PurePosixPath(word).name == command for word in words):
        return ""
    for word in words:
        if word in with_value:
            next(words, "")
        elif not word.startswith("-"):
            return word
    return ""
