"""An object-locked bucket and its two accounts, each with the shipped policy."""

from __future__ import annotations

import itertools
import json
import re
import shlex
import subprocess
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore import xform_name
from botocore.config import Config
from stores import ALL_PERMISSIONS, s3_server

from hasteward_restic.program import ResticProgram, find_program

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "docs" / "operate" / "immutable.md"
_ROOT = ("ROOTKEY0000000000001", "the secret of the root account")
BUCKET = "my-backups"
#: the default region of the reader who types the commands
USER_REGION = "eu-west-1"


@dataclass(frozen=True)
class Locked:
    """`url` is the server's. `root` may do everything except delete locked objects."""

    url: str
    root: Any
    backup: Mapping[str, str]
    administrator: Mapping[str, str]

    def client(self, credentials: Mapping[str, str]) -> Any:
        return _client("s3", self.url, credentials["AWS_ACCESS_KEY_ID"], credentials["AWS_SECRET_ACCESS_KEY"])


def _client(kind: str, url: str, key: str, secret: str, region: str = "us-east-1") -> Any:
    return boto3.client(
        kind,
        endpoint_url=url,
        aws_access_key_id=key,
        aws_secret_access_key=secret,
        region_name=region,
        config=Config(s3={"addressing_style": "path"}),
    )


class Aws:
    """Runs the manual's `aws` commands by translating them into calls of the client library."""

    def __init__(self, url: str, folder: Path) -> None:
        self._url = url
        self._folder = folder

    def __call__(self, line: str) -> Any:
        _, service, verb, *words = shlex.split(line.replace("ACCOUNT", ""))
        options = {
            word: None if following.startswith("--") else following
            for word, following in itertools.pairwise([*words, "--"])
            if word.startswith("--")
        }
        region = options.pop("--region", None) or USER_REGION
        client = _client(service.removesuffix("api"), self._url, *_ROOT, region=region)
        method = verb.replace("-", "_")
        operation = client.meta.service_model.operation_model(client.meta.method_to_api_mapping[method])
        names = {f"--{xform_name(name, '-')}": name for name in operation.input_shape.members}
        given = {names[flag]: self._value(flag, text) for flag, text in options.items()}
        if method == "create_bucket":
            # Outside us-east-1, AWS refuses a bucket without this. The test's server does not.
            assert given.get("CreateBucketConfiguration") == {"LocationConstraint": region}
        return getattr(client, method)(**given)

    def _value(self, flag: str, text: str | None) -> Any:
        if text is None:
            return True
        if shorthand := re.fullmatch(r"(\w+)=(.*)", text):
            return {shorthand[1]: shorthand[2]}
        if not text.startswith("file://"):
            return text
        content = (self._folder / text.removeprefix("file://")).read_text(encoding="utf-8")
        return content if flag == "--policy-document" else json.loads(content)


@pytest.fixture(scope="package")
def locked(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Locked]:
    """A bucket set up with the manual's commands."""
    folder = tmp_path_factory.mktemp("policies")
    commands = re.findall(
        r"^\$ ((?:hasteward get file|sed|aws) .*)$", PAGE.read_text(encoding="utf-8"), re.MULTILINE
    )
    with s3_server(tmp_path_factory.mktemp("s3"), {_ROOT[0]: (_ROOT[1], ALL_PERMISSIONS)}) as url:
        aws, keys = Aws(url, folder), {}
        for line in commands:
            if not line.startswith("aws"):
                subprocess.run(line, shell=True, cwd=folder, check=True)  # noqa: S602 (a line of our own page)
            elif "AccessKey" in (answer := aws(line)):
                key = answer["AccessKey"]
                keys[key["UserName"]] = {
                    "AWS_ACCESS_KEY_ID": key["AccessKeyId"],
                    "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"],
                }
        made = Locked(url, _client("s3", url, *_ROOT), keys["backup"], keys["administrator"])
        _until_known(made)
        yield made


@pytest.fixture(scope="session")
def program() -> ResticProgram:
    return find_program()


@pytest.fixture(scope="session")
def environment(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    return {"XDG_CACHE_HOME": str(tmp_path_factory.mktemp("cache"))}


def _until_known(locked: Locked) -> None:
    """Wait until the server knows the new accounts."""
    for credentials in (locked.backup, locked.administrator):
        for _ in range(100):
            try:
                locked.client(credentials).list_objects_v2(Bucket=BUCKET)
            except locked.root.exceptions.ClientError:
                time.sleep(0.1)
            else:
                break
