"""Hosts, regions, paths and credentials are chosen as restic chooses them. Nothing here asks a server."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hasteward.domain.errors import InvalidInput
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
from hasteward_restic.stores.variables import credentials_for, with_credentials

IRSA = {"AWS_ROLE_ARN": "arn:role", "AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_REGION": "eu-west-3"}
KEYS = {"AWS_ACCESS_KEY_ID": "aws", "AWS_SECRET_ACCESS_KEY": "s"}


@pytest.mark.parametrize(
    ("location", "address"),
    [
        ("s3:host/b", Address("https", "host", "b", "")),
        ("s3://host:9000/b/", Address("https", "host:9000", "b", "")),
        ("s3:host/b/.", Address("https", "host", "b", "")),
        ("s3:host/b/./x//y/../z/", Address("https", "host", "b", "x/z/")),
        ("s3:host/b//x", Address("https", "host", "b", "/x/")),
        ("s3:host/b/my%20x", Address("https", "host", "b", "my%20x/")),
        ("s3:http://joe:pw@[::1]:9000/b/my%20x", Address("http", "[::1]:9000", "b", "my x/")),
    ],
)
def test_a_location_is_read_and_cleaned(location: str, address: Address) -> None:
    assert Address.of(location) == address


@pytest.mark.parametrize("location", ["s3:", "s3:host", "s3:https://host/", "s3:http://[/b"])
def test_a_location_without_a_bucket_is_refused(location: str) -> None:
    with pytest.raises(InvalidInput, match="does not name a bucket"):
        Address.of(location)


@pytest.mark.parametrize(
    ("host", "named", "endpoint", "style"),
    [
        ("s3.amazonaws.com", "", "s3.eu-west-3.amazonaws.com", "virtual"),
        ("s3-external-1.amazonaws.com", "", "s3.eu-west-3.amazonaws.com", "virtual"),
        ("s3-us-west-2.amazonaws.com", "us-west-2", "s3.eu-west-3.amazonaws.com", "virtual"),
        (
            "s3.dualstack.us-east-2.amazonaws.com",
            "us-east-2",
            "s3.dualstack.eu-west-3.amazonaws.com",
            "virtual",
        ),
        (
            "s3-fips.us-gov-west-1.amazonaws.com",
            "us-gov-west-1",
            "s3-fips.us-gov-west-1.amazonaws.com",
            "virtual",
        ),
        ("oss-cn-hangzhou.aliyuncs.com", "", "oss-cn-hangzhou.aliyuncs.com", "virtual"),
        ("s3.eu-central-1.example.org", "", "s3.eu-central-1.example.org", "path"),
    ],
)
def test_only_aws_is_asked_at_the_host_of_the_region(
    host: str, named: str, endpoint: str, style: str
) -> None:
    address = Address.of(f"s3:{host}/b")

    assert (address.region({"AWS_REGION": "x"}), address.region({"AWS_DEFAULT_REGION": "y"})) == (named, "y")
    assert (address.endpoint("eu-west-3"), address.style) == (f"https://{endpoint}", style)
    assert Address.of(f"s3:{host}/with.dots").style == "path"


@pytest.mark.parametrize(
    ("host", "proxied"),
    [
        ("store.example", True),
        ("127.0.0.1:9", False),
        ("10.1.2.3", False),
        ("s3.svc", False),
        ("nosvc", True),
    ],
)
def test_a_proxy_is_used_unless_the_host_is_exempt(host: str, proxied: bool) -> None:
    environment = {"https_proxy": "http://proxy", "NO_PROXY": "10.0.0.0/8, .svc"}

    assert proxy_for(f"https://{host}", environment) == ("http://proxy" if proxied else "")


def test_credential_sources_are_tried_in_order(tmp_path: Path) -> None:
    for name, text in {
        ".aws/credentials": "[work]\n  aws_access_key_id = profile\naws_secret_access_key = s%\n"
        "[tool]\ncredential_process = tool get",
        "mc.json": json.dumps({"version": "10", "aliases": {"s3": {"accessKey": "mc", "secretKey": "s"}}}),
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    sts = "https://sts.eu-west-3.amazonaws.com"
    role = Role(sts, "eu-west-3", {"RoleArn": "arn:role", "RoleSessionName": "hasteward"})
    rising: list[tuple[dict[str, str], Source]] = [
        ({"HOME": str(tmp_path), "AWS_PROFILE": "stale"}, InstanceMetadata()),
        ({"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:9"}, ContainerAgent()),
        (IRSA, WebIdentity("/token", role)),
        ({"MINIO_SHARED_CREDENTIALS_FILE": str(tmp_path / "mc.json")}, Keys("mc", "s")),
        ({"AWS_PROFILE": "tool"}, CredentialProcess("tool get")),
        ({"AWS_PROFILE": "work"}, Keys("profile", "s%")),
        ({"MINIO_ACCESS_KEY": "minio", "MINIO_SECRET_KEY": "s"}, Keys("minio", "s")),
        ({"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": "s"}, Keys("root", "s")),
        ({"AWS_ACCESS_KEY": "old", "AWS_SECRET_KEY": "s"}, Keys("old", "s")),
        (KEYS | {"AWS_SESSION_TOKEN": "t"}, Keys("aws", "s", "t")),
    ]
    environment: dict[str, str] = {}
    for more, source in rising:
        environment |= more
        assert source_of(environment) == source


def test_a_key_without_its_secret_is_not_passed_over() -> None:
    with pytest.raises(InvalidInput, match="only one of"):
        source_of({"AWS_ACCESS_KEY_ID": "aws", **IRSA})


def test_a_role_is_assumed_in_the_region_of_the_bucket() -> None:
    environment = {"RESTIC_AWS_ASSUME_ROLE_ARN": "arn", "RESTIC_AWS_ASSUME_ROLE_EXTERNAL_ID": "x"}
    parameters = {"RoleArn": "arn", "RoleSessionName": "hasteward", "ExternalId": "x"}

    assert role_of(KEYS) is None
    assert role_of(environment) == Role("https://sts.amazonaws.com", "", parameters)
    assert role_of(environment | {"AWS_DEFAULT_REGION": "cn-north-1"}) == Role(
        "https://sts.cn-north-1.amazonaws.com.cn", "cn-north-1", parameters
    )


@pytest.mark.parametrize(
    ("identity", "setting", "secret"),
    [
        (IRSA, {"AWS_DEFAULT_REGION": "r"}, {"MINIO_ACCESS_KEY": "a", "MINIO_SECRET_KEY": "s"}),
        ({"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/token"}, {"AWS_DEFAULT_REGION": "r"}, KEYS),
        ({"AZURE_FEDERATED_TOKEN_FILE": "/token"}, {"AZURE_ACCOUNT_NAME": "n"}, {"AZURE_ACCOUNT_KEY": "k"}),
    ],
)
def test_the_identity_of_a_pod_is_replaced_only_by_a_secret(
    identity: dict[str, str], setting: dict[str, str], secret: dict[str, str]
) -> None:
    ours = identity | {"AWS_SECRET_ACCESS_KEY": "of another", "MINIO_ROOT_PASSWORD": "of another"}

    assert with_credentials(ours, setting) == identity | setting
    assert with_credentials(ours, setting | secret) == setting | secret


def test_the_address_of_a_service_named_minio_is_no_credential() -> None:
    assert credentials_for("s3", {"MINIO_PORT": "tcp://x", "MINIO_ACCESS_KEY": "a"}) == {
        "MINIO_ACCESS_KEY": "a"
    }
