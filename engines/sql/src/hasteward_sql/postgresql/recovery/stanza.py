"""Finds the pgBackRest stanza of a live server, and builds the commands that read from it."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from hasteward import (
    EngineContext,
    HostRef,
    Refused,
    ScratchLocation,
    Untried,
    capture,
    like_scratch,
    located,
    scratch_command,
)
from hasteward_sql.postgresql.collect.client import one_line
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.recovery.history import BaseBackup, parse_lsn

_PROGRAM = re.compile(r"""(?:^|[\s"'])((?:/[^\s"']*/)?pgbackrest)["']?\s""")
#: where the repository is; pgBackRest accepts no secret on its command line
_OPTION = re.compile(
    r"""(?:--(stanza|config[a-z-]*|repo\d*-[a-z0-9-]+)(?:=|\s+)|\bPGBACKREST_(STANZA|CONFIG\w*)=)"""
    r"""("[^"]*"|'[^']*'|[^-\s;&|"'][^\s;&|"']*)"""
)
_QUIET = ("--log-level-file=off", "--log-level-stderr=error", "--no-log-timestamp")
#: with these, the user's configuration would lead out of our folder, or leave databases empty
_RESET = ("delta", "link-all", "link-map", "tablespace-map", "db-include", "db-exclude", "recovery-option")
#: the status of a repository that could not be read
_UNREAD = 99


@dataclass(frozen=True, slots=True)
class Stanza:
    """A pgBackRest stanza with its base backups.

    `command` is pgBackRest with the options that select the stanza. `place` runs commands as the `owner` of
    the server's data directory.
    """

    name: str
    command: tuple[str, ...]
    place: HostRef
    owner: str
    backups: tuple[BaseBackup, ...]
    #: why some of several repositories could not be read
    unread: tuple[str, ...] = ()
    repositories: int = 1

    def __str__(self) -> str:
        return f"pgBackRest stanza {self.name}"

    def hint(self, *words: str) -> str:
        """Return the pgBackRest command with the arguments `words`, for the user to paste into a shell."""
        return scratch_command(ScratchLocation(self.place, "", self.place), [*self.command, *words])

    @property
    def check_hint(self) -> str:
        """See `Archive`."""
        return self.hint("verify")

    @property
    def backup_hint(self) -> str:
        """See `Archive`."""
        return self.hint("backup")

    def restore(self, backup: BaseBackup, folder: str) -> list[str]:
        """Return the command that restores `backup` into the scratch `folder`, printing a line per file."""
        resets = [f"--reset-{option}" for option in _RESET]
        return [
            *self._scratch_command(folder),
            *resets,
            f"--repo={backup.repository}",
            f"--set={backup.name}",
            f"--tablespace-map-all={folder}/spaces",
            # The replay sets its own timeline. The archive's latest may be one that a test restore has left.
            "--target-timeline=current",
            # A restore empties the spool, which the live archiver may be using.
            f"--spool-path={folder}/spool",
            "--log-level-console=detail",
            "restore",
        ]

    def archive_get(self, folder: str) -> list[str]:
        """Return the command that fetches a WAL file. Append the file's name and an absolute target path.

        The command exits with status 1 if the archive lacks the file.
        """
        return [
            *self._scratch_command(folder),
            "--no-archive-async",
            "--log-level-console=off",
            "archive-get",
        ]

    def _scratch_command(self, folder: str) -> list[str]:
        """Return the pgBackRest command for work in the scratch `folder`.

        Its data and lock paths are overridden, so that it cannot touch those of the live server.
        """
        paths = (f"--pg1-path={folder}/data", f"--lock-path={folder}/lock")
        return [*self.command, *_QUIET, *paths, "--reset-pg1-host"]


def command_of(archive_command: str) -> list[str]:
    """Return the pgBackRest program in `archive_command`, with its stanza, config and repository options.

    ``PGBACKREST_STANZA=main pgbackrest archive-push %p`` gives ``["pgbackrest", "--stanza=main"]``. If the
    archiver calls a script instead, the program on the PATH is used with its defaults.
    """
    program = _PROGRAM.search(archive_command)
    if not program:
        return ["pgbackrest"]
    options = {}
    for option, variable, value in _OPTION.findall(archive_command):
        name = option or variable.lower().replace("_", "-")
        options[name] = value.strip("\"'")
    flags = [f"--{name}={value}" for name, value in options.items()]
    return [program[1], *flags]


def archive_name(archive_command: str) -> str:
    """Return what to call the archive that a command writes to. The command itself may hold a secret."""
    if not _PROGRAM.search(archive_command):
        return "the archive of its archive_command"
    stanzas = (
        word.removeprefix("--stanza=") for word in command_of(archive_command) if word.startswith("--stanza=")
    )
    return next((f"pgBackRest stanza {name}" for name in stanzas), "pgBackRest")


def not_set_up_error(why: str, hint: str = "") -> Refused:
    """Return the refusal for a server that is not set up for point-in-time recovery."""
    usual = (
        "save the WAL with a job that runs `hasteward backup --method logs`, or archive it with pgBackRest"
    )
    return Refused(why, hint=hint or usual, code="recovery.off")


def find_stanza(context: EngineContext, host: HostRef, server: Server, archive_command: str) -> Stanza:
    """Ask pgBackRest for the stanza that has the server's system identifier and version.

    Raises Refused unless there is exactly one, and Untried if the repository cannot be read.
    """
    if not archive_command:
        raise not_set_up_error(f"the server {located(server.login)} does not archive its WAL")
    # pgBackRest runs as the owner of the data directory, never as root: the program and its configuration
    # come from archive_command, which the server controls.
    owner = capture(context, host, ["stat", "-L", "-c", "%u", "--", server.directory]).stdout.decode().strip()
    owner_hint = "run it on the server's host as the server's user: --via 'sudo -u postgres'"
    if owner in {"", "0"}:
        raise not_set_up_error(f"the data directory {server.directory} cannot be seen on {host}", owner_hint)
    place = like_scratch(context, host, owner, "")
    command = command_of(archive_command)
    answer = capture(context, place, [*command, *_QUIET, "--log-level-console=off", "--output=json", "info"])
    # with a wrong passphrase, its error quotes random bytes
    stanzas = [] if answer.exit_status else json.loads(answer.stdout.decode(errors="replace"), strict=False)
    unread = _repository_errors(stanzas)
    matching = [stanza for stanza in stanzas if _generations(stanza, server)]
    if len(matching) == 1:
        stanza = matching[0]
        return Stanza(
            name=stanza["name"],
            command=tuple(dict.fromkeys([*command, f"--stanza={stanza['name']}"])),
            place=place,
            owner=owner,
            backups=_backups(stanza, _generations(stanza, server)),
            unread=unread,
            repositories=len(stanza.get("repo", ())),
        )
    # Either several stanzas match, or none does and the archiver does not call pgBackRest directly.
    if matching or not _PROGRAM.search(archive_command):
        hint = "if a script calls pgBackRest: --via 'env PGBACKREST_CONFIG=FILE PGBACKREST_STANZA=NAME'"
        raise not_set_up_error("archive_command names no stanza of pgBackRest", hint)
    check = Stanza("", tuple(command), place, owner, ()).hint("check")
    if answer.exit_status or unread:
        why = unread[0] if unread else first_error(answer.stderr)
        hint = owner_hint if "Permission denied" in why else check
        raise Untried(f"pgBackRest cannot read its repository on {host}: {why}", hint=hint)
    raise Refused(
        f"pgBackRest has no stanza for this server, whose system identifier is {server.system_id}",
        hint=check,
        code="recovery.other_server",
    )


def _repository_errors(stanzas: Sequence[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return a message for each repository that ``pgbackrest info`` could not read."""
    errors = []
    for stanza in stanzas:
        for repository in stanza.get("repo", ()):
            status = repository["status"]
            if status["code"] == _UNREAD:
                errors.append(f"repo{repository['key']}: {first_error(status['message'])}")
    return tuple(errors)


def first_error(printed: str) -> str:
    """Return the start of pgBackRest's error on one line.

    Lines of the configuration, which pgBackRest quotes if it cannot parse them, are cut off.
    """
    return one_line(re.sub(r"(?s)(at line \d+).*|\*\*\* .*", r"\1", printed))[:600]


def _generations(stanza: Mapping[str, Any], server: Server) -> list[dict[str, int]]:
    """Return the IDs under which a stanza knows this server's system identifier and major version.

    A stanza also holds the backups from before a pg_upgrade, under other IDs.
    """
    return [
        {"id": entry["id"], "repo-key": entry["repo-key"]}
        for entry in stanza["db"]
        if (str(entry["system-id"]), entry["version"]) == (server.system_id, str(server.release.major))
    ]


def _backups(stanza: Mapping[str, Any], generations: Sequence[Mapping[str, int]]) -> tuple[BaseBackup, ...]:
    """Return the base backups of the live server, from a `stanza` in the output of ``pgbackrest info``.

    `generations` are the stanza's IDs for that server. Backups with other IDs, such as those from before a
    pg_upgrade, are left out.
    """
    return tuple(
        BaseBackup(
            name=backup["label"],
            ended=datetime.fromtimestamp(backup["timestamp"]["stop"], UTC),
            timeline=int(backup["archive"]["stop"][:8], 16),
            start=parse_lsn(backup["lsn"]["start"]),
            stop=parse_lsn(backup["lsn"]["stop"]),
            size=backup["info"]["size"],
            repository=backup["database"]["repo-key"],
        )
        for backup in stanza["backup"]
        # The backup of a stopped server has no WAL position.
        if backup["database"] in generations and backup.get("lsn", {}).get("stop")
    )
