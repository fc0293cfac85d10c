"""A botocore client that uses the same endpoint and credentials as restic.

Everything comes from restic's environment. botocore's own settings (profiles, endpoints, its authorities) are
not used, because restic does not know them.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import os
import ssl
import subprocess
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, assert_never

import botocore.session
from botocore import UNSIGNED
from botocore import credentials as aws
from botocore.config import Config
from botocore.exceptions import ClientError, CredentialRetrievalError
from botocore.utils import InstanceMetadataFetcher

from hasteward.domain.errors import InvalidInput, PermissionDenied
from hasteward_restic.stores.address import Address, proxy_for
from hasteward_restic.stores.credentials import (
    ContainerAgent,
    CredentialProcess,
    InstanceMetadata,
    Keys,
    Role,
    Source,
    WebIdentity,
    role_of,
    source_of,
)
from hasteward_s3.trust import authorities

#: parallel requests; each spends most of its time waiting for the network
AT_ONCE = 16
_DEFAULT_REGION = "us-east-1"
#: for each setting of a session: its key in a file, its variable, its default, a conversion
_ISOLATED = {
    "profile": (None, None, None, None),
    "config_file": (None, None, os.devnull, None),
    "credentials_file": (None, None, os.devnull, None),
    "ca_bundle": (None, None, None, None),
}


def connect(address: Address, environment: Mapping[str, str]) -> Any:
    """Return an S3 client for the bucket's region, with restic's credentials.

    Raises errors of hasteward and of botocore.
    """
    credentials = credentials_from(source_of(environment), environment)
    if role := role_of(environment):
        credentials = _assume_role(role, credentials, environment)

    def client(endpoint: str, region: str) -> Any:
        s3 = _create_client(
            "s3", endpoint, region, credentials, environment, s3={"addressing_style": address.style}
        )
        s3.meta.events.register("before-sign.s3.PutObjectRetention", _with_md5)
        return s3

    region = address.region(environment)
    if not region:
        guess = environment.get("AWS_REGION") or _DEFAULT_REGION
        region = _query_region(client(address.endpoint(), guess), address.bucket) or guess
    return client(address.endpoint(region), region)


def _query_region(client: Any, bucket: str) -> str:
    """Ask the store for the bucket's region; return "" if unknown. Even an error response often names it."""
    for ask in (client.get_bucket_location, client.head_bucket):
        try:
            answer = ask(Bucket=bucket)
        except ClientError as error:
            answer = error.response
        if "LocationConstraint" in answer:
            constraint = answer["LocationConstraint"] or _DEFAULT_REGION
            return "eu-west-1" if constraint == "EU" else str(constraint)
        headers = answer.get("ResponseMetadata", {}).get("HTTPHeaders", {})
        if region := answer.get("Error", {}).get("Region") or headers.get("x-amz-bucket-region"):
            return str(region)
    return ""


def _with_md5(request: Any, **_: Any) -> None:
    """Replace botocore's checksum with Content-MD5, the only one that every store accepts."""
    for name in [name for name in request.headers if "checksum" in name.lower()]:
        del request.headers[name]
    digest = hashlib.md5(request.body, usedforsecurity=False).digest()
    del request.headers["Content-MD5"]
    request.headers["Content-MD5"] = base64.b64encode(digest).decode()


def credentials_from(source: Source, environment: Mapping[str, str]) -> Any:
    """Return botocore credentials for `source`. Temporary credentials are renewed before they expire."""
    match source:
        case Keys(key, secret, token):
            return aws.Credentials(key, secret, token or None)
        case CredentialProcess(command):
            return _process_credentials(command, environment)
        case WebIdentity(file, role):
            sts = _create_client("sts", role.endpoint, role.region, None, environment)
            ask = partial(sts.assume_role_with_web_identity, **role.parameters)
            return _refreshable_credentials(
                role, lambda: ask(WebIdentityToken=_read_web_identity_token(file))
            )
        case ContainerAgent():
            credentials = aws.ContainerProvider(environment).load()
        case InstanceMetadata():
            service = {"ec2_metadata_service_endpoint": environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT")}
            fetcher = InstanceMetadataFetcher(timeout=5, env=environment, config=service)
            credentials = aws.InstanceMetadataProvider(fetcher).load()
        case _:
            assert_never(source)
    if credentials is None:
        raise InvalidInput(
            "no credentials for S3 were found",
            hint="set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --credentials-file",
            code="repository.no_credentials",
        )
    return credentials


def _process_credentials(command: str, environment: Mapping[str, str]) -> Any:
    """Run a profile's ``credential_process``, and return the credentials that it prints."""
    profiles = {"profiles": {"": {"credential_process": command}}}
    try:
        return aws.ProcessProvider("", lambda: profiles, partial(subprocess.Popen, env=environment)).load()
    except CredentialRetrievalError, OSError, ValueError:
        # not chained: the error quotes what the program has printed
        raise InvalidInput(
            "the credential_process of the profile has printed no credentials",
            hint="run it yourself to see what it says",
            code="repository.no_credentials",
        ) from None


def _read_web_identity_token(file: str) -> str:
    try:
        return Path(file).read_text("utf-8", "replace").strip()
    except OSError as error:
        raise InvalidInput(
            f"{file} in AWS_WEB_IDENTITY_TOKEN_FILE cannot be read: {error.strerror}",
            code="repository.no_credentials",
        ) from error


def _assume_role(role: Role, credentials: Any, environment: Mapping[str, str]) -> Any:
    """Assume the role with `credentials`, and return the role's self-renewing credentials."""
    sts = _create_client("sts", role.endpoint, role.region, credentials, environment)
    return _refreshable_credentials(role, partial(sts.assume_role, **role.parameters))


def _refreshable_credentials(role: Role, ask: Callable[[], Any]) -> Any:
    """Return credentials that are fetched by the STS call `ask`, now and whenever they expire."""

    def renew() -> dict[str, str]:
        try:
            given = ask()["Credentials"]
        except ClientError as error:
            raise PermissionDenied(
                f"the role {role.parameters['RoleArn']} cannot be assumed: {error}",
                hint="check the role's name and its trust policy",
                code="store.role",
            ) from error
        return {
            "access_key": given["AccessKeyId"],
            "secret_key": given["SecretAccessKey"],
            "token": given["SessionToken"],
            "expiry_time": given["Expiration"].isoformat(),
        }

    return aws.RefreshableCredentials.create_from_metadata(renew(), renew, "sts")


class _FixedCredentialProvider:
    """Takes the place of botocore's search for credentials."""

    def __init__(self, credentials: Any) -> None:
        """Answer botocore's call of `load_credentials` with `credentials`, so that it searches no others."""
        self.load_credentials = lambda: credentials


def _create_client(
    service: str, endpoint: str, region: str, credentials: Any, environment: Mapping[str, str], **more: Any
) -> Any:
    """Return a botocore client with restic's proxy and TLS settings, ignoring botocore's own files.

    If `credentials` is None, requests are not signed.
    """
    session = botocore.session.Session(_ISOLATED)
    session.register_component("credential_provider", _FixedCredentialProvider(credentials))
    secure = endpoint.startswith("https:")
    scheme = "https" if secure else "http"
    proxy = proxy_for(endpoint, environment)
    client = session.create_client(
        service,
        endpoint_url=endpoint,
        region_name=region or _DEFAULT_REGION,
        verify=authorities(environment) if secure else None,
        config=Config(
            signature_version=None if credentials else UNSIGNED,
            client_cert=environment.get("RESTIC_TLS_CLIENT_CERT") or None,
            proxies={scheme: proxy} if proxy else {},
            defaults_mode="legacy",
            use_dualstack_endpoint=False,
            use_fips_endpoint=False,
            # other stores have names for roles that AWS would refuse
            parameter_validation=False,
            max_pool_connections=AT_ONCE,
            connect_timeout=10,
            retries={"mode": "standard", "max_attempts": 4},
            # S3-compatible stores often do not support the newer checksums
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
            **more,
        ),
    )
    with contextlib.suppress(AttributeError, KeyError):
        _trust_like_go(client)
    return client


def _trust_like_go(client: Any) -> None:
    """Make the client trust CA certificates that are not roots, as restic does. Botocore has no setting."""
    pools = client._endpoint.http_session._manager  # noqa: SLF001 (the only way to its TLS context)
    pools.connection_pool_kw["ssl_context"].verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
