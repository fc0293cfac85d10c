"""The configured addresses as options of curl. Apprise reads the URLs, so they mean the same as in a run.

A route is named by its kind, which tells the script what to send. Its comments are the first headers of the
mail, or the first members of the JSON object.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Any
from urllib.parse import urlencode

from hasteward_monitoring.notifications import checked_urls
from hasteward_monitoring.ping import checked_url, with_suffix

_SMTP_PORT = 25
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"})


def routes(notify: Sequence[str], ping: str) -> dict[str, str]:
    """Return a curl configuration for each address, by file name (``DIGEST.KIND``).

    Services that curl cannot reach are left out. Raises InvalidInput for an invalid address.
    """
    all_routes: list[tuple[str, Iterable[str]]] = []
    for url in checked_urls(notify, "notify"):
        all_routes += _routes_of(url)
    if ping:
        failure_url = with_suffix(checked_url(ping, "ping_url"), "/fail")
        all_routes.append(("ping", [_curl_option("url", failure_url)]))
    files = {}
    for kind, lines in all_routes:
        text = "".join(f"{line}\n" for line in lines)
        digest = hashlib.sha256(text.encode()).hexdigest()[:8]
        files[f"{digest}.{kind}"] = text
    return files


def _routes_of(url: str) -> Iterator[tuple[str, Iterable[str]]]:
    """Yield the kind and the curl options of each route for an Apprise URL: mail, ntfy or JSON.

    The alarm script notifies with curl when hasteward cannot run. Nothing is yielded for other services.
    """
    import apprise  # late, because it loads all its services

    service: Any = apprise.Apprise.instantiate(url)
    match type(service).__name__:
        case "NotifyEmail" if service.targets and service.pgp_mode == "no":
            is_local = service.smtp_host in {"localhost", "127.0.0.1"} and service.port == _SMTP_PORT
            yield "localmail" if is_local else "mail", _mail_options(service)
        case "NotifyNtfy":
            is_cloud = service.mode == "cloud"
            server = service.cloud_notify_url if is_cloud else _base_url(service)
            token = {"Authorization": f"Bearer {service.token}"} if service.auth == "token" else {}
            for topic in service.topics:
                yield "json", _post_options(service, server, token, {"topic": topic})
        # with extras, the receiver expects other members than the script writes
        case "NotifyJSON" if service.method == "POST" and not service.payload_extras:
            address = f"{_base_url(service)}{service.fullpath}?{urlencode(service.params)}".rstrip("?")
            yield "json", _post_options(service, address, service.headers, {"version": service.json_version})


def _mail_options(service: Any) -> Iterator[str]:
    """Yield the lines of a curl configuration that sends a mail as Apprise's `service` would.

    curl ignores the lines with ``#``; the alarm script takes the mail's headers from them.
    """
    sender = service.from_addr[1]
    recipients = [*(address for _, address in service.targets), *sorted(service.cc)]
    yield from (f"#From: {sender}", f"#To: {', '.join(recipients)}")
    scheme = "smtps" if service.secure_mode == "ssl" else "smtp"
    yield _curl_option("url", f"{scheme}://{service.smtp_host}:{service.port}")
    yield _curl_option("mail-from", sender)
    yield from (_curl_option("mail-rcpt", address) for address in (*recipients, *sorted(service.bcc)))
    if len(recipients) > 1 or service.bcc:
        yield "mail-rcpt-allowfails"
    if service.secure_mode == "starttls":
        yield "ssl-reqd"
    yield from _login_options(service)


def _post_options(service: Any, url: str, headers: dict[str, str], members: dict[str, str]) -> Iterator[str]:
    """Yield the lines of a curl configuration that posts JSON to `url`, with the login of `service`.

    The first line is a comment with `members`, such as ``#"topic": "db"``. The alarm script adds them to the
    JSON object that it sends.
    """
    yield f"#{json.dumps(members)[1:-1]}"
    yield _curl_option("url", url)
    yield from (_curl_option("header", f"{name}: {value}") for name, value in headers.items())
    yield from _login_options(service)


def _base_url(service: Any) -> str:
    port = f":{service.port}" if service.port else ""
    return f"{'https' if service.secure else 'http'}://{service.host}{port}"


def _login_options(service: Any) -> Iterator[str]:
    """Yield the curl options for the service's login and certificate check."""
    if service.user and service.password:
        yield _curl_option("user", f"{service.user}:{service.password}")
    if not service.verify_certificate:
        yield "insecure"


def _curl_option(name: str, value: str) -> str:
    return f'{name} = "{value.translate(_ESCAPES)}"'
