"""Use two repositories in one restic command, each with its own credentials.

Restic reads the credentials for both from the same variables, and would send each server those of the other.
So the credentials of a REST server are put into its URL, and with two S3 accounts, one is accessed through
rclone, as restic's manual recommends.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Mapping
from dataclasses import replace
from urllib.parse import quote

from hasteward.adapters.restic.location import backend_of, host_of, redact_location
from hasteward.adapters.restic.password import encoded
from hasteward.adapters.restic.process import Launcher
from hasteward.adapters.stores.address import Address
from hasteward.adapters.stores.credentials import Keys, role_of, source_of
from hasteward.adapters.stores.variables import credentials_for, without_credentials
from hasteward.domain.errors import DependencyError, InvalidInput

#: the name of the rclone remote
_REMOTE = "hasteward"
#: for each backend: the type of its rclone remote, then the options that the remote needs
RCLONE = {
    "azure": ("azureblob", "ACCOUNT", "KEY"),
    "b2": ("b2", "ACCOUNT", "KEY"),
    "gs": ("google cloud storage", "SERVICE_ACCOUNT_FILE"),
    "swift": ("swift", "AUTH", "USER", "KEY"),
}
_CLIENT = "RESTIC_TLS_CLIENT_CERT"
_RCLONE_TLS = ("RCLONE_CA_CERT", "RCLONE_CLIENT_CERT", "RCLONE_CLIENT_KEY")
#: the credentials in a URL
_USER = re.compile(r"://[^/]*@")


def require_apart(one: str, other: str, environment: Mapping[str, str]) -> None:
    """Refuse two different servers that would both receive the credentials from our `environment`."""
    backend = backend_of(one)
    alike = backend == backend_of(other) and not any(_USER.search(each) for each in (one, other))
    if alike and host_of(one) != host_of(other) and credentials_for(backend, environment):
        places = " and ".join(redact_location(each) for each in (one, other))
        raise InvalidInput(
            f"{places} are different servers, but there is only one set of credentials",
            hint="set a credentials_file for the one that is not --backups-path",
            code="repository.credentials",
        )


def reading_from(target: Launcher, source: Launcher) -> Launcher:
    """`target`, with `source` as the second repository that some commands read from."""
    password = source.password.reveal()
    if password != password.strip():
        raise InvalidInput(
            f"the password of {redact_location(source.location)} begins or ends with a space, which restic"
            " does not support for a second repository",
            hint="replace the password: hasteward key rotate",
            code="repository.password_blank",
        )
    target, source = _with_user(target), _with_user(source)
    theirs, ours = _credentials(source), _credentials(target)
    if backend_of(source.location) == backend_of(target.location) and _differ(theirs, ours):
        if backend_of(source.location) != "s3":
            raise _one_account(backend_of(source.location))
        if _keys(source):
            source, theirs = _through_rclone(source)
        else:
            target, ours = _through_rclone(target)
    certificates = [one for each in (target, source) if (one := each.environment.get("RESTIC_CACERT"))]
    shared = backend_of(source.location) if backend_of(source.location) == backend_of(target.location) else ""
    return replace(
        target,
        options=target.options.reading_from(source.options, shared),
        files=(*target.files, *source.files),
        environment={name: value for name, value in source.environment.items() if name == _CLIENT}
        | without_credentials(target.environment)
        | ({"RESTIC_CACERT": ",".join(dict.fromkeys(certificates))} if certificates else {})
        | theirs
        | ours,
        source=source.location,
        passwords={"--from-password-file": password},
    )


def _one_account(backend: str) -> InvalidInput:
    """Restic reads the same variables for both repositories (`ApplyEnvironment` in its source)."""
    kind, *needed = RCLONE.get(backend, ("...",))
    variables = ", ".join(
        [f"RCLONE_CONFIG_OTHER_TYPE={kind}", *(f"RCLONE_CONFIG_OTHER_{one}" for one in needed)]
    )
    return InvalidInput(
        f"restic cannot use two accounts of {backend} at once",
        hint="access one of the two through the program rclone, as rclone:other:BUCKET/PATH, with a"
        f" credentials_file that has {variables}",
        code="repository.credentials",
    )


def _credentials(launcher: Launcher) -> dict[str, str]:
    return credentials_for(backend_of(launcher.location), launcher.environment)


def _differ(theirs: Mapping[str, str], ours: Mapping[str, str]) -> bool:
    """Whether the credentials conflict. Each variable of rclone belongs to one account, so only different
    values of the same variable do.
    """
    if all(name.startswith("RCLONE_") for name in (*theirs, *ours)):
        return any(ours.get(name, value) != value for name, value in theirs.items())
    return theirs != ours


def _with_user(launcher: Launcher) -> Launcher:
    """Move the credentials of a REST server from the variables to its URL."""
    if backend_of(launcher.location) != "rest":
        return launcher
    given, location = launcher.environment, launcher.location
    user, password = (given.get(f"RESTIC_REST_{name}", "") for name in ("USERNAME", "PASSWORD"))
    if (user or password) and not _USER.search(location):
        login = ":".join(quote(encoded(part), safe="") for part in (user, password))
        location = location.replace("://", f"://{login}@", 1)
    return replace(launcher, location=location, environment=without_credentials(given))


def _keys(launcher: Launcher) -> Keys | None:
    """The keys that restic would sign with; None if it has to ask for them."""
    found = source_of(launcher.environment)
    return found if isinstance(found, Keys) and role_of(launcher.environment) is None else None


def _through_rclone(launcher: Launcher) -> tuple[Launcher, dict[str, str]]:
    """The same bucket accessed through rclone, and the variables for rclone."""
    where, keys, given = redact_location(launcher.location), _keys(launcher), launcher.environment
    if keys is None:
        raise InvalidInput(
            f"restic cannot use two accounts of S3 at once, and the keys of {where} are not known",
            hint="write AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY into its credentials_file",
            code="repository.credentials",
        )
    if shutil.which("rclone") is None:
        raise DependencyError(
            "restic cannot use two accounts of S3 at once without the program rclone",
            hint="install rclone and put it on PATH",
            code="rclone.missing",
        )
    address = Address.of(launcher.location)
    options = {
        "TYPE": "s3",
        "PROVIDER": "AWS" if address.host.endswith("amazonaws.com") else "Other",
        "ENDPOINT": address.endpoint(),
        "ACCESS_KEY_ID": keys.id,
        "SECRET_ACCESS_KEY": keys.secret,
        "SESSION_TOKEN": keys.token,
        "REGION": address.region(given) or given.get("AWS_REGION", ""),
        "ENV_AUTH": "false",
        "NO_CHECK_BUCKET": "true",
    }
    told = {f"RCLONE_CONFIG_{_REMOTE.upper()}_{name}": value for name, value in options.items() if value}
    told |= {name: given[name] for name in _RCLONE_TLS if name in given}
    path = f"{address.bucket}/{address.prefix}".removesuffix("/")
    return replace(launcher, location=f"rclone:{_REMOTE}:{path}"), told
