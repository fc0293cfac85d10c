"""Send a POST request to a URL that the user has configured.

The URL is a secret, because anyone who knows it can report a successful backup. So messages contain only its
host name.
"""

from __future__ import annotations

import http.client
import urllib.error
import urllib.request
from urllib.parse import quote, urlsplit

from hasteward import __version__
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, RunFailed


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    """Do not follow redirects: a login page must not count as a delivered ping."""

    def redirect_request(self, *_: object) -> None:
        return None


def checked_url(url: str, place: str) -> str:
    """Return the URL if it is a valid HTTP(S) URL, otherwise raise InvalidInput.

    The URL is a secret, so the error names only `place`, where it was configured.
    """
    try:
        parts = urlsplit(url)
        usable = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        usable = False
    if not usable:
        raise InvalidInput(f"{place}: the value given is not an http or https URL", code="setting.invalid")
    return url


def post(url: str, body: bytes, seconds: float) -> None:
    """Send a POST request through the environment's proxy. Raise RunFailed unless the answer is 2xx."""
    host = urlsplit(url).hostname
    request = urllib.request.Request(  # noqa: S310 (the scheme was checked when the URL was configured)
        url,
        data=body,
        method="POST",
        headers={"Content-Type": "application/json", "User-Agent": f"hasteward/{__version__}"},
    )
    try:
        with urllib.request.build_opener(_NoRedirect).open(request, timeout=seconds) as answer:
            answer.read(1024)
    except urllib.error.HTTPError as error:
        error.close()
        raise RunFailed(f"{host} answered {error.code}") from None
    except (OSError, http.client.HTTPException, ValueError) as error:
        # not chained: the library's error may contain the URL
        reason = getattr(error, "reason", error)
        why = getattr(reason, "strerror", None) or type(reason).__name__
        raise RunFailed(f"no answer from {host}: {why}") from None


def ping(url: str, suffix: str, seconds: float) -> None:
    """Send an empty POST to a monitor's URL, with `suffix` (such as ``/fail``) added to its path.

    Raise RunFailed unless it is accepted within `seconds`.
    """
    post(with_suffix(url, suffix), b"", seconds)


def with_suffix(url: str, suffix: str) -> str:
    """Return the URL with `suffix` appended to its path, before the query string."""
    path, mark, query = url.partition("?")
    return f"{path.rstrip('/')}{suffix}{mark}{query}"


def ping_url(pattern: str, cluster: ClusterRef, repository: str) -> str:
    """Fill in ``{cluster}``, ``{namespace}`` and ``{repository}`` in a URL pattern.

    The names are written in lower case and with ``_`` for a dot, as healthchecks.io demands. They are
    percent-encoded, so that they cannot change other parts of the URL.
    """
    names = {"cluster": cluster.name, "namespace": cluster.namespace, "repository": repository}
    url = pattern
    for placeholder, name in names.items():
        url = url.replace(f"{{{placeholder}}}", quote(name.lower().replace(".", "_"), safe=""))
    return url
