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
from hasteward.domain.saved import without_passwords

_SCHEME = "s3:"
#: the public hosts of AWS; those for FIPS, acceleration and private links do not match
_AWS = re.compile(
    r"s3(?:\.dualstack)?(?:[.-](?:external-1|(?P<region>[a-z]{2,4}(?:-[a-z]+)+-\d+)))?\.amazonaws\.com(?:\.cn)?"
)
_REGION_IN_HOST = re.compile(r"[.-]([a-z]{2,4}(?:-[a-z]+)+-\d+)\.(?:vpce\.)?amazonaws\.com(?:\.cn)?$")
#: the stores that get the bucket as a part of the host name
_BY_HOST = (".amazonaws.com", ".amazonaws.com.cn", "storage.googleapis.com", "aliyuncs.com")


def is_s3(location: str) -> bool:
    """Whether the repository is in an S3 bucket."""
    return location.startswith(_SCHEME)


@dataclass(frozen=True, slots=True)
class Address:
    """`host` includes the port. `prefix` is empty, or ends with a slash."""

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
                code="repository.no_versions",
            )
        scheme, host, path = "https", "", ""
        rest = location.removeprefix(_SCHEME)
        if rest.startswith("http"):
            with contextlib.suppress(ValueError):
                url = urlsplit(rest)
                scheme, host, path = url.scheme, url.netloc.rpartition("@")[2], unquote(url.path)[1:]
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
    def _name(self) -> str:
        """The host without its port."""
        return re.sub(r":\d+$", "", self.host).strip("[]").lower()

    @property
    def style(self) -> str:
        """Where the bucket is named in a request, in botocore's words."""
        # a certificate for *.HOST does not cover a name with dots
        dotted = "." in self.bucket and self.scheme == "https"
        return "virtual" if self._name.endswith(_BY_HOST) and not dotted else "path"

    def region(self, environment: Mapping[str, str]) -> str:
        """The region; "" if the store has to be asked. Restic does not read AWS_REGION for it."""
        named = _REGION_IN_HOST.search(self._name)
        return environment.get("AWS_DEFAULT_REGION") or (named[1] if named else "")

    def endpoint(self, region: str = "") -> str:
        """The URL for requests. AWS serves a bucket only at the host of its region."""
        if region and _AWS.fullmatch(self._name):
            both = ".dualstack" if ".dualstack" in self._name else ""
            return f"{self.scheme}://s3{both}.{region}.{_domain(region)}"
        return f"{self.scheme}://{self.host}"


def sts_endpoint(region: str) -> str:
    """The service of AWS that hands out the credentials of roles."""
    return f"https://sts.{region}.{_domain(region)}" if region else "https://sts.amazonaws.com"


def _domain(region: str) -> str:
    return "amazonaws.com.cn" if region.startswith("cn-") else "amazonaws.com"


def proxy_for(endpoint: str, environment: Mapping[str, str]) -> str:
    """The proxy that a Go program uses for this URL; "" for none."""
    url = urlsplit(endpoint)
    name, port = url.hostname or "", url.port or (443 if url.scheme == "https" else 80)

    def variable(kind: str) -> str:
        return environment.get(f"{kind}_proxy".upper()) or environment.get(f"{kind}_proxy", "")

    exempt = [one.strip().lower() for one in variable("no").split(",") if one.strip()]
    if any(_covers(one, name, port) for one in ("localhost", "127.0.0.0/8", "::1", *exempt)):
        return ""
    return variable(url.scheme)


def _covers(entry: str, name: str, port: int) -> bool:
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(name) in ipaddress.ip_network(entry, strict=False)
    domain = entry.removesuffix(f":{port}").removeprefix("*")
    return not domain or name == domain or name.endswith("." + domain.removeprefix("."))
