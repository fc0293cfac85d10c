"""Where restic sends its requests for a location in S3. Pure."""

from __future__ import annotations

import contextlib
import ipaddress
import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

from hasteward.domain.errors import InvalidInput
from hasteward.domain.text import without_passwords

_SCHEME = "s3:"
#: the public hosts of AWS; those for FIPS, acceleration and private links do not match
_AWS = re.compile(
    r"s3(?:\.dualstack)?(?:[.-](?:external-1|(?P<region>[a-z]{2,4}(?:-[a-z]+)+-\d+)))?\.amazonaws\.com(?:\.cn)?"
)
_REGION_IN_HOST = re.compile(r"[.-]([a-z]{2,4}(?:-[a-z]+)+-\d+)\.(?:vpce\.)?amazonaws\.com(?:\.cn)?$")
#: the stores that get the bucket as a part of the host name
_VIRTUAL_HOST_STORES = (".amazonaws.com", ".amazonaws.com.cn", "storage.googleapis.com", "aliyuncs.com")


def is_s3(location: str) -> bool:
    """Whether the repository is in an S3 bucket."""
    return location.startswith(_SCHEME)


@dataclass(frozen=True, slots=True)
class Address:
    """The parts of an S3 location. `host` includes the port. `prefix` is empty, or ends with a slash."""

    scheme: str
    host: str
    bucket: str
    prefix: str

    @classmethod
    def of(cls, location: str) -> Address:
        """Read ``s3:HOST/BUCKET/PATH``, ``s3://HOST/…`` or ``s3:http(s)://HOST/…``. Raises InvalidInput."""
        if not is_s3(location):
            raise InvalidInput(
                f"{location.partition(':')[0]} keeps no versions of its files: only a repository in S3 does",
                hint="if the repository is lost, use a copy of it\nto get a database back, use `restore`",
                code="repository.no_versions",
            )
        scheme = "https"
        host = path = ""
        rest = location.removeprefix(_SCHEME)
        if rest.startswith("http"):
            with contextlib.suppress(ValueError):
                url = urlsplit(rest)
                scheme = url.scheme
                host = url.netloc.rpartition("@")[2]
                path = unquote(url.path)[1:]
        else:
            host, _, path = rest.removeprefix("//").partition("/")
        bucket, _, prefix = path.partition("/")
        if not host or not bucket:
            raise InvalidInput(
                f"{without_passwords(location)} does not name a bucket", hint="s3:https://HOST/BUCKET/PATH"
            )
        # restic cleans the path, so a//b/ and ./a/b are the same repository
        config = posixpath.normpath(re.sub("/+", "/", posixpath.join(prefix, "config")))
        return cls(scheme, host, bucket, config.removesuffix("config"))

    @property
    def _hostname(self) -> str:
        """The host without its port."""
        return re.sub(r":\d+$", "", self.host).strip("[]").lower()

    @property
    def style(self) -> str:
        """Botocore's addressing style: the bucket is in the host name ("virtual") or in the "path"."""
        # a certificate for *.HOST does not cover a name with dots
        dotted = "." in self.bucket and self.scheme == "https"
        return "virtual" if self._hostname.endswith(_VIRTUAL_HOST_STORES) and not dotted else "path"

    def region(self, environment: Mapping[str, str]) -> str:
        """Return the bucket's region, or "" if the store has to be asked. Like restic, ignore AWS_REGION."""
        named = _REGION_IN_HOST.search(self._hostname)
        return environment.get("AWS_DEFAULT_REGION") or (named[1] if named else "")

    def endpoint(self, region: str = "") -> str:
        """Return the base URL for requests. AWS serves a bucket only at the host of its region."""
        if region and _AWS.fullmatch(self._hostname):
            dualstack = ".dualstack" if ".dualstack" in self._hostname else ""
            return f"{self.scheme}://s3{dualstack}.{region}.{_aws_domain(region)}"
        return f"{self.scheme}://{self.host}"


def sts_endpoint(region: str) -> str:
    """Return the URL of AWS STS, the service that issues the credentials of roles."""
    return f"https://sts.{region}.{_aws_domain(region)}" if region else "https://sts.amazonaws.com"


def _aws_domain(region: str) -> str:
    return "amazonaws.com.cn" if region.startswith("cn-") else "amazonaws.com"


def proxy_for(endpoint: str, environment: Mapping[str, str]) -> str:
    """Return the proxy that a Go program such as restic uses for this URL, or "" for none."""
    url = urlsplit(endpoint)
    name = url.hostname or ""
    port = url.port or (443 if url.scheme == "https" else 80)

    def variable(kind: str) -> str:
        return environment.get(f"{kind}_proxy".upper()) or environment.get(f"{kind}_proxy", "")

    exempt = [entry.strip().lower() for entry in variable("no").split(",") if entry.strip()]
    if any(_matches_no_proxy(entry, name, port) for entry in ("localhost", "127.0.0.0/8", "::1", *exempt)):
        return ""
    return variable(url.scheme)


def _matches_no_proxy(entry: str, name: str, port: int) -> bool:
    """Return whether a NO_PROXY entry (``10.0.0.0/8``, ``.example.com``, ``host:9000``, ``*``) matches.

    urllib knows neither networks nor ``*.example.com``, so it would use a proxy where restic uses none.
    """
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(name) in ipaddress.ip_network(entry, strict=False)
    domain = entry.removesuffix(f":{port}").removeprefix("*")
    return not domain or name == domain or name.endswith("." + domain.removeprefix("."))
