"""Parses the two ways to name the members of a cluster: a list of hosts, and a label selector. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

#: a name, an IPv6 address, or the path of a socket
HOST = re.compile(r"\w[\w.-]*|(?=.*:.*:)[0-9a-fA-F:.]+|/[^\0\n,]*", re.ASCII)
PORTS = range(1, 65536)
_HOST_AND_PORT = re.compile(
    r"(?:(?P<name>\w[\w.-]*|/[^\0\n]*?)|\[(?P<ipv6>[0-9a-fA-F:.]+)\])(?::(?P<port>\d{1,9}))?", re.ASCII
)
_KEY = r"\w[\w./-]*"
_REQUIREMENT = rf" *(?:! *{_KEY}|{_KEY}(?: *(?:==?|!=) *[\w.-]*| +(?:in|notin) *\([\w., -]+\))?) *"
_SELECTOR = re.compile(rf"(?>{_REQUIREMENT})(?:,(?>{_REQUIREMENT}))*", re.ASCII)


class Endpoint(NamedTuple):
    """One entry of a list in ``--db-host``."""

    host: str
    port: int | None


def parse_hosts(hosts: str, default_port: int | None) -> list[Endpoint]:
    """Parse ``HOST[:PORT],...``, and drop repeated entries. Raise ValueError."""
    endpoints = [_endpoint(entry.strip(), default_port) for entry in hosts.split(",")]
    return list(dict.fromkeys(endpoints))


def _endpoint(entry: str, default_port: int | None) -> Endpoint:
    """Parse one entry of a host list, such as ``db1``, ``db1:5433`` or ``[::1]:5433``. Raise ValueError."""
    match = _HOST_AND_PORT.fullmatch(entry)
    if match is None:
        if HOST.fullmatch(entry):  # an IPv6 address without brackets cannot have a port
            return Endpoint(entry, default_port)
        # The entry is not repeated, because a URL may hold a password.
        raise ValueError("--db-host takes members as HOST[:PORT],HOST[:PORT]: no URL, user or empty entry")
    host = match["name"] or match["ipv6"]
    if match["port"] is None:
        return Endpoint(host, default_port)
    if int(match["port"]) not in PORTS:
        raise ValueError(f"the port of {host} in --db-host is not between 1 and 65535")
    return Endpoint(host, int(match["port"]))


def check_selector(selector: str) -> None:
    """Raise ValueError unless `selector` is a label selector. A blank selector would match every pod."""
    if not _SELECTOR.fullmatch(selector):
        raise ValueError(f"--selector {selector!r} is not a label selector, such as app=spilo,name=shop")
