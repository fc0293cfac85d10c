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

from hasteward.adapters.location import backend_of, host_of, redact_location
from hasteward.domain.errors import DependencyError, InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_restic.password import encoded
from hasteward_restic.process import Launcher
from hasteward_restic.stores.address import Address
from hasteward_restic.stores.credentials import Keys, role_of, source_of
from hasteward_restic.stores.variables import credentials_for, without_credentials

#: the name of the rclone remote
_REMOTE = "hasteward"
#: for each backend: the type of its rclone remote, then the options that the remote needs
RCLONE = {
    "azure": ("azureblob", "ACCOUNT", "KEY"),
    "b2": ("b2", "ACCOUNT", "KEY"),
    "gs": ("google cloud storage", "SERVICE_ACCOUNT_FILE"),
    "swift": ("swift", "AUTH", "USER", "KEY"),
}
_CLIENT_CERTIFICATE = "RESTIC_TLS_CLIENT_CERT"
_RCLONE_TLS = ("RCLONE_CA_CERT", "RCLONE_CLIENT_CERT", "RCLONE_CLIENT_KEY")
#: the credentials in a URL
_URL_LOGIN = re.compile(r"://[^/]*@")


def require_separate_credentials(first: str, second: str, environment: Mapping[str, str]) -> None:
    """Refuse two different servers that would both receive the credentials from our `environment`."""
    backend = backend_of(first)
    share_credentials = backend == backend_of(second) and not any(
        _URL_LOGIN.search(location) for location in (first, second)
    )
    if share_credentials and host_of(first) != host_of(second) and credentials_for(backend, environment):
        places = " and ".join(redact_location(location) for location in (first, second))
        raise InvalidInput(
            f"{places} are different servers, but there is only one set of credentials",
            hint="set a credentials_file for the one that is not --backups-path",
            code="repository.credentials",
        )


def reading_from(target: Launcher, source: Launcher) -> Launcher:
    """Return a launcher for `target` that can also read from `source`, as ``restic copy`` does.

    Restic takes the credentials of both from the same variables. So with two S3 accounts, one is accessed
    through rclone; two accounts of another backend are refused.
    """
    password = source.password.reveal()
    if password != password.strip():
        raise InvalidInput(
            f"the password of {redact_location(source.location)} begins or ends with a space, which restic"
            " does not support for a second repository",
            hint=Hint("replace the password: ", Suggestion("key rotate")),
            code="repository.password_blank",
        )
    target = _with_login_in_url(target)
    source = _with_login_in_url(source)
    source_credentials = _credentials(source)
    target_credentials = _credentials(target)
    if backend_of(source.location) == backend_of(target.location) and _credentials_conflict(
        source_credentials, target_credentials
    ):
        if backend_of(source.location) != "s3":
            raise _two_accounts_error(backend_of(source.location))
        if _static_keys(source):
            source, source_credentials = _through_rclone(source)
        else:
            target, target_credentials = _through_rclone(target)
    shared_backend = (
        backend_of(source.location) if backend_of(source.location) == backend_of(target.location) else ""
    )
    return replace(
        target,
        options=target.options.reading_from(source.options, shared_backend),
        files=(*target.files, *source.files),
        environment=_common_environment(target, source) | source_credentials | target_credentials,
        source=source.location,
        passwords={"--from-password-file": password},
    )


def _common_environment(target: Launcher, source: Launcher) -> dict[str, str]:
    """Return the target's environment without credentials, with TLS settings for both repositories.

    The CAs of both are trusted. The source's client certificate is used unless the target has its own.
    """
    environment = without_credentials(target.environment)
    if _CLIENT_CERTIFICATE in source.environment:
        environment.setdefault(_CLIENT_CERTIFICATE, source.environment[_CLIENT_CERTIFICATE])
    authorities = []
    for launcher in (target, source):
        authority = launcher.environment.get("RESTIC_CACERT")
        if authority and authority not in authorities:
            authorities.append(authority)
    if authorities:
        environment["RESTIC_CACERT"] = ",".join(authorities)
    return environment


def _two_accounts_error(backend: str) -> InvalidInput:
    """Return the error for two accounts of the same backend, with a hint on how to use rclone for one.

    Restic reads the same variables for both repositories (`ApplyEnvironment` in its source).
    """
    kind, *needed = RCLONE.get(backend, ("...",))
    variables = ", ".join(
        [f"RCLONE_CONFIG_OTHER_TYPE={kind}", *(f"RCLONE_CONFIG_OTHER_{option}" for option in needed)]
    )
    return InvalidInput(
        f"restic cannot use two accounts of {backend} at once",
        hint="access one of the two through the program rclone, as rclone:other:BUCKET/PATH, with a"
        f" credentials_file that has {variables}",
        code="repository.credentials",
    )


def _credentials(launcher: Launcher) -> dict[str, str]:
    return credentials_for(backend_of(launcher.location), launcher.environment)


def _credentials_conflict(theirs: Mapping[str, str], ours: Mapping[str, str]) -> bool:
    """Return whether two repositories' credential variables cannot be used in the same environment.

    Restic applies a backend's variables to both, so any difference is a conflict. Only rclone's variables are
    named by account; they conflict only if the same variable has two values.
    """
    if all(name.startswith("RCLONE_") for name in (*theirs, *ours)):
        return any(ours.get(name, value) != value for name, value in theirs.items())
    return theirs != ours


def _with_login_in_url(launcher: Launcher) -> Launcher:
    """Move the credentials of a REST server from the variables to its URL; leave other backends alone.

    In a command with two repositories, restic would send the login in the variables to both servers.
    """
    if backend_of(launcher.location) != "rest":
        return launcher
    environment = launcher.environment
    location = launcher.location
    user = environment.get("RESTIC_REST_USERNAME", "")
    password = environment.get("RESTIC_REST_PASSWORD", "")
    if (user or password) and not _URL_LOGIN.search(location):
        login = ":".join(quote(encoded(part), safe="") for part in (user, password))
        location = location.replace("://", f"://{login}@", 1)
    return replace(launcher, location=location, environment=without_credentials(environment))


def _static_keys(launcher: Launcher) -> Keys | None:
    """Return the static S3 keys that restic would sign with, or None if it has to request temporary keys."""
    source = source_of(launcher.environment)
    return source if isinstance(source, Keys) and role_of(launcher.environment) is None else None


def _through_rclone(launcher: Launcher) -> tuple[Launcher, dict[str, str]]:
    """Return a launcher that reaches the same S3 bucket through rclone, and the variables for rclone.

    This frees the AWS variables for a second repository in another account.
    """
    where = redact_location(launcher.location)
    keys = _static_keys(launcher)
    environment = launcher.environment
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
        "REGION": address.region(environment) or environment.get("AWS_REGION", ""),
        "ENV_AUTH": "false",
        "NO_CHECK_BUCKET": "true",
    }
    variables = {f"RCLONE_CONFIG_{_REMOTE.upper()}_{name}": value for name, value in options.items() if value}
    variables |= {name: environment[name] for name in _RCLONE_TLS if name in environment}
    path = f"{address.bucket}/{address.prefix}".removesuffix("/")
    return replace(launcher, location=f"rclone:{_REMOTE}:{path}"), variables
