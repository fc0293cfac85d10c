"""Make the request of `config init` from its settings. Everything that can be wrong in them shows here."""

from __future__ import annotations

import os
import re
import secrets
from collections.abc import Mapping
from pathlib import Path

from hasteward.adapters.location import backend_of, local_path
from hasteward.adapters.passwords import from_file
from hasteward.cli.inputs import Inputs
from hasteward.cli.render.console import Console
from hasteward.cli.session import Session
from hasteward.cli.shared import REPOSITORY
from hasteward.config import password
from hasteward.config.file import SYSTEM_FILE, ConfigFile, default_path, read
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.setting import Value
from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Hint, Placeholder, Suggestion
from hasteward_hosts.first_config.notifications import HOST, mail_url
from hasteward_hosts.first_config.recovery import known_settings
from hasteward_hosts.first_config.request import FirstConfigRequest, SetMailRequest
from hasteward_hosts.first_config.save_logs import SaveLogsRequest
from hasteward_monitoring.url_probe import warn_of_notify_problems

#: the backends that take their credentials from environment variables
_NEED_VARIABLES = {"s3", "b2", "azure", "gs", "swift"}


def mail_request_of(inputs: Inputs) -> SetMailRequest | None:
    """Return the request that sets `notify` in an existing file; None if more than that is asked for."""
    settings = inputs.settings
    asks_for_more = (
        inputs.typed("directory") or inputs.typed("from_host") or settings.flag("original_is_gone")
    )
    if not settings.text("mail_to") or asks_for_more:
        return None
    has_location = bool(inputs.typed("backups_path"))
    # Without a repository, the user cannot mean a new file, and so means the one that other commands read.
    named = str(_config_path(settings)) if has_location else settings.text("config")
    if named and not os.path.lexists(_absolute(named)):
        return None
    file = read(named, os.environ, known_settings(inputs.execution))
    if file.path is None or (has_location and not _has_repository(file, settings.text("backups_path"))):
        return None
    inputs.execution.plugins.require("notices", "--mail-to")
    mail = _mail_url(settings)
    warn_of_notify_problems(inputs, [mail])
    return SetMailRequest(file.path, file.text, mail)


def logs_request_of(inputs: Inputs) -> SaveLogsRequest:
    """Return the request of --save-logs, which changes the file that other commands read."""
    settings = inputs.settings
    has_other_task = any(inputs.typed(name) for name in ("directory", "from_host", "mail_to"))
    if has_other_task or settings.flag("original_is_gone"):
        raise InvalidInput(
            "--save-logs only changes an existing file",
            hint="give it alone; a new file saves logs without it",
            code="setting.conflict",
        )
    file = read(settings.text("config"), os.environ, known_settings(inputs.execution))
    if file.path is None:
        raise InvalidInput(
            "--save-logs changes a configuration file, and there is none",
            hint=Hint(
                "a new one saves logs by itself: ",
                Suggestion("config init", backups_path=Placeholder("PATH")),
            ),
            code="setting.missing",
        )
    return SaveLogsRequest(file.path, file, settings.text("save_logs"), _console(inputs))


def _console(inputs: Inputs) -> Console | None:
    """Return the console, if questions can be asked on it."""
    console = inputs.console if isinstance(inputs, Session) else None
    return console if console and console.interactive and not inputs.settings.flag("yes") else None


def _has_repository(file: ConfigFile, location: str) -> bool:
    """Return whether the file has the repository at `location`."""
    folder = local_path(location)
    tables = file.tables.get("repositories")
    places = [file.values, *(tables.values() if isinstance(tables, dict) else ())]
    known = [place.get("backups_path") for place in places if isinstance(place, Mapping)]
    return location in known or (folder is not None and str(_absolute(folder)) in known)


def request_of(inputs: Inputs) -> FirstConfigRequest:
    """Validate the settings of `config init` and return its request, or raise InvalidInput."""
    settings = inputs.settings
    file = _config_path(inputs.settings)
    location = settings.required("backups_path")
    if inputs.lookup(location):
        raise InvalidInput(f"{location} is neither a path nor a restic URL", code="setting.invalid")
    folder = local_path(location)
    location = str(_absolute(folder)) if folder else location
    values = {setting.name: _value_for_file(settings.resolved(setting.name)) for setting in REPOSITORY}
    # `password.WAYS` are the settings that can give the password; only the chosen one is added below
    values = {name: value for name, value in values.items() if value and name not in password.WAYS}
    values["backups_path"] = location

    password_source, new_password = _choose_password(settings, file.with_name("password"))
    values[password_source.setting.name] = _value_for_file(password_source)
    opening = _settings_for_opening(settings, location, password_source, new_password)
    if backend_of(location) in _NEED_VARIABLES and values.keys().isdisjoint(password.CREDENTIALS):
        text = (
            "a timer does not inherit this shell's variables:"
            " put the backend's variables into a credentials_file"
        )
        inputs.execution.warn("config.credentials", text)
    host = "".join(inputs.typed("from_host"))
    gone = settings.flag("original_is_gone")
    if (host or gone) and inputs.typed("directory"):
        raise InvalidInput(
            "--directory cannot be added to the configuration of another host",
            hint="omit it: the directories of that host are in its configuration",
            code="setting.conflict",
        )
    if mail := _mail_url(settings):
        warn_of_notify_problems(inputs, [mail])
    return FirstConfigRequest(
        file,
        Inputs(opening, inputs.execution).repository(),
        values,
        new_password,
        _directories(inputs, folder),
        mail,
        from_host=host,
        original_is_gone=gone,
        generated=bool(new_password) and password.highest_priority(settings, password.WAYS) is None,
        console=_console(inputs),
        mail_server=_mail_server(settings),
    )


def _settings_for_opening(settings: Settings, location: str, source: Resolved, new_password: str) -> Settings:
    """Return settings that open the repository at `location`, with `source` as the only password setting.

    A `new_password` is passed as text instead, because its file has not been written yet.
    """
    if new_password:
        source = Resolved(
            settings.resolved(password.TEXT).setting, new_password, Origin.TABLE, str(source.value)
        )
    path = Resolved(settings.resolved("backups_path").setting, location, Origin.FLAG, "--backups-path")
    unset = [Resolved(settings.resolved(name).setting, None, Origin.DEFAULT) for name in password.WAYS]
    return Settings([*settings.all(), *unset, source, path], settings.file)


def _absolute(path: Path | str) -> Path:
    """Return an absolute path without ``..``. Symbolic links stay as the user has named them."""
    return Path(os.path.abspath(Path(path).expanduser()))  # noqa: PTH100 (resolve() would follow links)


def _value_for_file(resolved: Resolved) -> Value:
    """Return the value to write into the file, or None for a default.

    Paths are made absolute, because the file is read from any directory.
    """
    # KUBECONFIG may list several files, and the timer keeps it
    if resolved.origin is Origin.DEFAULT or resolved.place == "KUBECONFIG":
        return None
    return str(_absolute(str(resolved.value))) if resolved.setting.is_path else resolved.value


def _config_path(settings: Settings) -> Path:
    """Return where to write the configuration: --config, else the user's file, or the system's for root."""
    if named := settings.text("config"):
        return _absolute(named)
    user_file = default_path(os.environ)
    # if root has a user file already, that would be read instead of the system's
    return user_file if user_file and (os.geteuid() != 0 or user_file.is_file()) else SYSTEM_FILE


def _choose_password(settings: Settings, default_file: Path) -> tuple[Resolved, str]:
    """Return the password setting for the new file, and the password to write to `default_file`, or "".

    A password file, command or Secret that the user has named is used as it is. A password given as text goes
    into `default_file`; if none is given, one is generated. An existing `default_file` is never replaced.
    """
    given = password.highest_priority(settings, password.WAYS)
    if given and given.setting.name != password.TEXT:
        return given, ""
    source = Resolved(
        settings.resolved(password.FILE).setting, str(default_file), Origin.TABLE, str(default_file)
    )
    text = str(given.value) if given else ""
    if text != text.strip() or "\n" in text:
        raise InvalidInput(
            "a password file cannot hold a password with a line break, or with space at its ends",
            hint="give another password",
            code="setting.invalid",
        )
    if not os.path.lexists(default_file):
        return source, text or secrets.token_hex(24)
    # left by a run that was interrupted, and perhaps the only key of a repository
    if given and from_file(str(default_file), str(default_file)).strip() != text:
        raise InvalidInput(
            f"{default_file} holds another password than {given.place}, and is not replaced",
            hint="give --restic-password-file, or no password to use that file",
            code="config.exists",
        )
    return source, ""


def _directories(inputs: Inputs, repository: Path | None) -> tuple[str, ...]:
    """Return the absolute paths of --directory. Refuse a missing one, /, or one that holds the repository."""
    directories = [_absolute(directory) for directory in inputs.typed("directory")]
    for directory in directories:
        if not os.path.isdir(directory) or directory == directory.parent:  # noqa: PTH112 (Path.is_dir raises without access)
            raise InvalidInput(f"--directory {directory} is not a directory below /", code="setting.invalid")
        if repository and repository.resolve().is_relative_to(directory.resolve()):
            raise InvalidInput(
                f"--directory {directory} contains the repository, which would back up itself",
                hint="choose another --backups-path",
                code="setting.conflict",
            )
    return tuple(dict.fromkeys(map(str, directories)))


def _mail_url(settings: Settings) -> str:
    """Return the `notify` URL for --mail-to and --mail-server, or "" if neither is given."""
    address = settings.text("mail_to")
    if not address and settings.resolved("mail_server").origin is Origin.DEFAULT:
        return ""
    if url := mail_url(address, _mail_server(settings)):
        return url
    raise InvalidInput(f"--mail-to needs one address, not {address!r}", code="setting.invalid")


def _mail_server(settings: Settings) -> str:
    server = settings.text("mail_server")
    if not re.fullmatch(rf"{HOST}(:\d{{1,5}})?", server):
        # not repeated: it may hold a password
        raise InvalidInput(
            "--mail-server takes a host and a port, nothing else",
            hint="a login goes into the file afterwards, as its comment shows",
            code="setting.invalid",
        )
    return server
