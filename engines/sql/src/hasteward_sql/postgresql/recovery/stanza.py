"""Finds the pgBackRest stanza of a live server, and words the commands that read from it."""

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
    """`command` is pgBackRest with the options that lead to it. `place` runs it as the server's `owner`."""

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
        """A command for the user."""
        return scratch_command(ScratchLocation(self.place, "", self.place), [*self.command, *words])

    def restore(self, backup: BaseBackup, folder: str) -> list[str]:
        """Restores the files into `folder`, and prints a line for each."""
        return [
            *self._within(folder),
            *(f"--reset-{option}" for option in _RESET),
            *(f"--repo={backup.repository}", f"--set={backup.name}", f"--tablespace-map-all={folder}/spaces"),
            # The replay sets its own timeline. The archive's latest may be one that a test restore has left.
            "--target-timeline=current",
            # a restore empties the spool, which the live archiver may be using
            *(f"--spool-path={folder}/spool", "--log-level-console=detail", "restore"),
        ]

    def archive_get(self, folder: str) -> list[str]:
        """Takes the name of a WAL file and an absolute path. Exits with 1 if the archive lacks it."""
        return [*self._within(folder), "--no-archive-async", "--log-level-console=off", "archive-get"]

    def _within(self, folder: str) -> list[str]:
        paths = (f"--pg1-path={folder}/data", f"--lock-path={folder}/lock")
        return [*self.command, *_QUIET, *paths, "--reset-pg1-host"]


def command_of(archive_command: str) -> list[str]:
    """The program as the archiver calls it. Behind a script, it is the one on the PATH with its defaults."""
    if not (program := _PROGRAM.search(archive_command)):
        return ["pgbackrest"]
    options = {
        option or variable.lower().replace("_", "-"): value.strip("\"'")
        for option, variable, value in _OPTION.findall(archive_command)
    }
    return [program[1], *(f"--{name}={value}" for name, value in options.items())]


def switched_off(why: str, hint: str = "") -> Refused:
    """The refusal for a server that is not set up for a recovery."""
    usual = "set up pgBackRest: archive_mode=on, archive_command='pgbackrest --stanza=NAME archive-push %p'"
    return Refused(why, hint=hint or usual, code="recovery.off")


def find_stanza(context: EngineContext, host: HostRef, server: Server, archive_command: str) -> Stanza:
    """The stanza with the server's system identifier."""
    if not archive_command:
        raise switched_off(f"the server in {server.login} does not archive its WAL")
    # the server chooses the program and its configuration, so root must not run it
    owner = capture(context, host, ["stat", "-L", "-c", "%u", "--", server.directory]).stdout.decode().strip()
    as_owner = "run it on the server's host as the server's user: --via 'sudo -u postgres'"
    if owner in {"", "0"}:
        raise switched_off(f"the data directory {server.directory} cannot be seen in {host}", as_owner)
    place, command = like_scratch(context, host, owner, ""), command_of(archive_command)
    answer = capture(context, place, [*command, *_QUIET, "--log-level-console=off", "--output=json", "info"])
    # with a wrong passphrase, its error quotes random bytes
    stanzas = [] if answer.exit_status else json.loads(answer.stdout.decode(errors="replace"), strict=False)
    unread = tuple(
        f"repo{repository['key']}: {first_error(repository['status']['message'])}"
        for stanza in stanzas
        for repository in stanza.get("repo", ())
        if repository["status"]["code"] == _UNREAD
    )
    ours = [stanza for stanza in stanzas if _generations(stanza, server)]
    if len(ours) == 1:
        name = ours[0]["name"]
        named = tuple(dict.fromkeys([*command, f"--stanza={name}"]))
        backups = _backups(ours[0], _generations(ours[0], server))
        return Stanza(name, named, place, owner, backups, unread, len(ours[0].get("repo", ())))
    if ours or not _PROGRAM.search(archive_command):
        hint = "if a script calls pgBackRest: --via 'env PGBACKREST_CONFIG=FILE PGBACKREST_STANZA=NAME'"
        raise switched_off("archive_command names no stanza of pgBackRest", hint)
    check = Stanza("", tuple(command), place, owner, ()).hint("check")
    if answer.exit_status or unread:
        why = unread[0] if unread else first_error(answer.stderr)
        hint = as_owner if "Permission denied" in why else check
        raise Untried(f"pgBackRest cannot read its repository in {host}: {why}", hint=hint)
    raise Refused(
        f"pgBackRest has no stanza for this server, whose system identifier is {server.system_id}",
        hint=check,
        code="recovery.other_server",
    )


def first_error(printed: str) -> str:
    """Without the lines of the configuration, which pgBackRest quotes if it cannot parse them."""
    return one_line(re.sub(r"(?s)(at line \d+).*|\*\*\* .*", r"\1", printed))[:600]


def _generations(stanza: Mapping[str, Any], server: Server) -> list[dict[str, int]]:
    """A stanza also has the backups from before a pg_upgrade."""
    return [
        {"id": entry["id"], "repo-key": entry["repo-key"]}
        for entry in stanza["db"]
        if (str(entry["system-id"]), entry["version"]) == (server.system_id, str(server.release.major))
    ]


def _backups(stanza: Mapping[str, Any], generations: Sequence[Mapping[str, int]]) -> tuple[BaseBackup, ...]:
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
        # that of a stopped server has no position
        if backup["database"] in generations and backup.get("lsn", {}).get("stop")
    )
