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

from hasteward.adapters.ping import checked_url, with_suffix
from hasteward.app.news import checked_urls

_SMTP_PORT = 25
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"})


def routes(notify: Sequence[str], ping: str) -> dict[str, str]:
    """The files by their names. Services that curl cannot reach are left out. Raises InvalidInput."""
    found = [route for url in checked_urls(notify, "notify") for route in _routes_of(url)]
    if ping:
        found.append(("ping", [_option("url", with_suffix(checked_url(ping, "ping_url"), "/fail"))]))
    texts = ((kind, "".join(f"{line}\n" for line in lines)) for kind, lines in found)
    return {f"{hashlib.sha256(text.encode()).hexdigest()[:8]}.{kind}": text for kind, text in texts}


def _routes_of(url: str) -> Iterator[tuple[str, Iterable[str]]]:
    import apprise  # late, because it loads all its services

    service: Any = apprise.Apprise.instantiate(url)
    match type(service).__name__:
        case "NotifyEmail" if service.targets and service.pgp_mode == "no":
            is_local = service.smtp_host in {"localhost", "127.0.0.1"} and service.port == _SMTP_PORT
            yield "localmail" if is_local else "mail", _mail(service)
        case "NotifyNtfy":
            is_cloud = service.mode == "cloud"
            server = service.cloud_notify_url if is_cloud else _server(service)
            token = {"Authorization": f"Bearer {service.token}"} if service.auth == "token" else {}
            for topic in service.topics:
                yield "json", _post(service, server, token, {"topic": topic})
        # with extras, the receiver expects other members than the script writes
        case "NotifyJSON" if service.method == "POST" and not service.payload_extras:
            address = f"{_server(service)}{service.fullpath}?{urlencode(service.params)}".rstrip("?")
            yield "json", _post(service, address, service.headers, {"version": service.json_version})


def _mail(service: Any) -> Iterator[str]:
    sender, named = service.from_addr[1], [*(address for _, address in service.targets), *sorted(service.cc)]
    yield from (f"#From: {sender}", f"#To: {', '.join(named)}")
    scheme = "smtps" if service.secure_mode == "ssl" else "smtp"
    yield _option("url", f"{scheme}://{service.smtp_host}:{service.port}")
    yield _option("mail-from", sender)
    yield from (_option("mail-rcpt", address) for address in (*named, *sorted(service.bcc)))
    if named[1:] or service.bcc:
        yield "mail-rcpt-allowfails"
    if service.secure_mode == "starttls":
        yield "ssl-reqd"
    yield from _access(service)


def _post(service: Any, url: str, headers: dict[str, str], members: dict[str, str]) -> Iterator[str]:
    yield f"#{json.dumps(members)[1:-1]}"
    yield _option("url", url)
    yield from (_option("header", f"{name}: {value}") for name, value in headers.items())
    yield from _access(service)


def _server(service: Any) -> str:
    port = f":{service.port}" if service.port else ""
    return f"{'https' if service.secure else 'http'}://{service.host}{port}"


def _access(service: Any) -> Iterator[str]:
    if service.user and service.password:
        yield _option("user", f"{service.user}:{service.password}")
    if not service.verify_certificate:
        yield "insecure"


def _option(name: str, value: str) -> str:
    return f'{name} = "{value.translate(_ESCAPES)}"'
