"""The identifiers of a machine, which stand in for those that directories lack.

The namespace defaults to the short host name, and two machines can have the same. Unlike a server's own
identifiers, these say where data lies, and nothing about whether it is still the data that was saved.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping

from hasteward.domain.hosts.prefix import host_name

_MACHINE, _FULL_NAME, _GIVEN_NAMESPACE = "machine", "full-host-name", "given-namespace"
#: a name with a domain, but no address, and not the name that installers give every machine
_WITH_DOMAIN = re.compile(r"(?!localhost\.)[\w-]+(\.[\w-]+)*\.[a-z][\w-]*")


def machine_identifiers(name: str, machine_id: str, namespace: str) -> dict[str, str]:
    """Return the identifiers of the machine `name`; none if nothing tells it from others.

    A namespace that is not the machine's name was chosen by a person, who may mean several machines by it,
    such as containers that are created for each run. It links them, so that they share one retention unless
    they are backed up side by side.
    """
    identifiers = {}
    if re.fullmatch("[0-9a-f]{32}", machine_id):
        # The id itself is confidential, see machine-id(5).
        identifiers[_MACHINE] = hashlib.sha256(f"hasteward {machine_id}".encode()).hexdigest()[:16]
    if has_domain(name):
        identifiers[_FULL_NAME] = name.lower()
    if identifiers and namespace != host_name((), name):
        identifiers[_GIVEN_NAMESPACE] = namespace
    return identifiers


def has_domain(name: str) -> bool:
    """Return whether a host name has a domain, which tells it from others with the same short name."""
    return bool(_WITH_DOMAIN.fullmatch(name.lower()))


def is_of_machine(identifiers: Mapping[str, str]) -> bool:
    """Return whether these are the identifiers of a machine, and not of a database server."""
    return _MACHINE in identifiers or _FULL_NAME in identifiers


def has_given_namespace(identifiers: Mapping[str, str]) -> bool:
    """Return whether a person has pointed the machine at a namespace that is not its name."""
    return _GIVEN_NAMESPACE in identifiers


def may_be_same_machine(first: Mapping[str, str], second: Mapping[str, str]) -> bool:
    """Return whether two machines have the same id or the same full name, or cannot be compared."""
    matches = [first[kind] == second[kind] for kind in {_MACHINE, _FULL_NAME} & first.keys() & second.keys()]
    return any(matches) or not matches


def differ_in_domain(first: Mapping[str, str], second: Mapping[str, str]) -> bool:
    """Return whether these are two machines with the same short name in different domains.

    Neither is then the replacement of the other, even if its backups begin where those of the other end.
    """
    if _FULL_NAME not in first or _FULL_NAME not in second or may_be_same_machine(first, second):
        return False
    return host_name((), first[_FULL_NAME]) == host_name((), second[_FULL_NAME])


def machine_label(identifiers: Mapping[str, str]) -> str:
    """Return a short word that tells apart two machines with the very same name."""
    return identifiers.get(_MACHINE, "")[:8]
