"""Make the request of `config init` from its settings. Everything that can be wrong in them shows here."""

from __future__ import annotations

import os
import re
import secrets
from pathlib import Path
from urllib.parse import quote

from hasteward.adapters.restic.location import backend_of, local_path
from hasteward.adapters.restic.password import from_file
from hasteward.builtin.hosts.first_config.request import FirstConfigRequest
from hasteward.cli.inputs import Inputs
from hasteward.cli.notify_probe import warn_of_notify_problems
from hasteward.cli.session import Session
from hasteward.cli.shared import REPOSITORY
from hasteward.config import password
from hasteward.config.file import SYSTEM_FILE, default_path
from hasteward.config.resolve import Origin, Resolved, Settings
from hasteward.config.setting import Value
from hasteward.domain.errors import InvalidInput

_NEED_VARIABLES = {"s3", "b2", "azure", "gs", "swift"}
_HOST = r"[A-Za-z0-9][A-Za-z0-9.-]*"


def request_of(inputs: Inputs) -> FirstConfigRequest:
    """The request. Raises InvalidInput."""
    settings, file = inputs.settings, _file(inputs.settings)
    location = settings.required("backups_path")
    if inputs.lookup(location):
        raise InvalidInput(f"{location} is no path or URL of restic", code="setting.invalid")
    folder = local_path(location)
    location = str(_absolute(folder)) if folder else location
    values = {one.name: _lasting(settings.resolved(one.name)) for one in REPOSITORY}
    values = {name: value for name, value in values.items() if value and name not in password.WAYS}
    values["backups_path"] = location

    way, new_password = _password(settings, file.with_name("password"))
    values[way.setting.name] = _lasting(way)
    now = Resolved(settings.resolved(password.TEXT).setting, new_password, Origin.TABLE, str(way.value))
    place = Resolved(settings.resolved("backups_path").setting, location, Origin.FLAG, "--backups-path")
    unset = [Resolved(settings.resolved(name).setting, None, Origin.DEFAULT) for name in password.WAYS]
    opening = Settings([*settings.all(), *unset, now if new_password else way, place], settings.file)
    if backend_of(location) in _NEED_VARIABLES and values.keys().isdisjoint(password.CREDENTIALS):
        text = "a timer has none of this shell's variables: give those of the backend by credentials_file"
        inputs.execution.warn("config.credentials", text)
    host, gone = "".join(inputs.typed("from_host")), settings.flag("original_is_gone")
    if (host or gone) and inputs.typed("directory"):
        raise InvalidInput(
            "--directory cannot be added to the configuration of another host",
            hint="omit it: the directories of that host are in its configuration",
            code="setting.conflict",
        )
    if mail := _mail(settings):
        warn_of_notify_problems(inputs, [mail])
    console = inputs.console if isinstance(inputs, Session) else None
    return FirstConfigRequest(
        file,
        Inputs(opening, inputs.execution).repository(),
        values,
        new_password,
        _directories(inputs, folder),
        mail,
        from_host=host,
        original_is_gone=gone,
        generated=bool(new_password) and password.strongest(settings, password.WAYS) is None,
        console=console if console and console.interactive and not settings.flag("yes") else None,
    )


def _absolute(path: Path | str) -> Path:
    """Without ``..``; links stay as the user has named them."""
    return Path(os.path.abspath(Path(path).expanduser()))  # noqa: PTH100 (resolve() would follow links)


def _lasting(one: Resolved) -> Value:
    """The value for the file, which is read from any directory; None for a default."""
    # KUBECONFIG may list several files, and the timer keeps it
    if one.origin is Origin.DEFAULT or one.place == "KUBECONFIG":
        return None
    return str(_absolute(str(one.value))) if one.setting.is_path else one.value


def _file(settings: Settings) -> Path:
    if named := settings.text("config"):
        return _absolute(named)
    own = default_path(os.environ)
    # a file of root's own would be read instead of the machine's
    return own if own and (os.geteuid() != 0 or own.is_file()) else SYSTEM_FILE


def _password(settings: Settings, beside: Path) -> tuple[Resolved, str]:
    """The setting by which the file names the password, and the password if `beside` has to be written."""
    given = password.strongest(settings, password.WAYS)
    if given and given.setting.name != password.TEXT:
        return given, ""
    way = Resolved(settings.resolved(password.FILE).setting, str(beside), Origin.TABLE, str(beside))
    text = str(given.value) if given else ""
    if text != text.strip() or "\n" in text:
        raise InvalidInput(
            "a password file cannot hold a password with a line break, or with space at its ends",
            hint="give another password",
            code="setting.invalid",
        )
    if not os.path.lexists(beside):
        return way, text or secrets.token_hex(24)
    # left by a run that was interrupted, and perhaps the only key of a repository
    if given and from_file(str(beside), str(beside)).strip() != text:
        raise InvalidInput(
            f"{beside} holds another password than {given.place}, and is not replaced",
            hint="give --restic-password-file, or no password to use that file",
            code="config.exists",
        )
    return way, ""


def _directories(inputs: Inputs, repository: Path | None) -> tuple[str, ...]:
    found = [_absolute(one) for one in inputs.typed("directory")]
    for one in found:
        if not os.path.isdir(one) or one == one.parent:  # noqa: PTH112 (Path.is_dir raises without access)
            raise InvalidInput(f"--directory {one} is no directory below /", code="setting.invalid")
        if repository and repository.resolve().is_relative_to(one.resolve()):
            raise InvalidInput(
                f"--directory {one} contains the repository, which would back up itself",
                hint="choose another --backups-path",
                code="setting.conflict",
            )
    return tuple(dict.fromkeys(map(str, found)))


def _mail(settings: Settings) -> str:
    """The URL for `notify`; "" without an address."""
    address, server = settings.text("mail_to"), settings.resolved("mail_server")
    if not address and server.origin is Origin.DEFAULT:
        return ""
    parts = re.fullmatch(rf"[\w.+=-]+@({_HOST})", address, re.ASCII)
    if parts is None:
        raise InvalidInput(f"--mail-to needs one address, not {address!r}", code="setting.invalid")
    if not re.fullmatch(rf"{_HOST}(:\d{{1,5}})?", str(server.value)):
        # not repeated: it may hold a password
        raise InvalidInput(
            "--mail-server takes a host and a port, nothing else",
            hint="a login goes into the file afterwards, as its comment shows",
            code="setting.invalid",
        )
    # without the slash, the port and what follows would be hidden as a password in our output
    return f"mailto://{server.value}/?from=hasteward@{parts[1]}&to={quote(address, safe='@')}"
