"""Machines with the same short name are told apart, and a renamed or replaced one is known again."""

from __future__ import annotations

import pytest

from hasteward.domain.hosts.machine import (
    differ_in_domain,
    has_given_namespace,
    is_of_machine,
    machine_identifiers,
    machine_label,
    may_be_same_machine,
)
from hasteward.domain.snapshots.identity import IdentityMatch, match_identity, to_tag
from hasteward.domain.snapshots.series import lineages
from hasteward.domain.snapshots.tags import SnapshotTags


def machine(name: str, number: int, namespace: str = "web") -> dict[str, str]:
    return machine_identifiers(name, f"{number:032}", namespace)


PARIS = machine("web.paris.example", 1)


@pytest.mark.parametrize(
    ("other", "match", "is_same", "is_of_other_domain"),
    [
        pytest.param(machine("web.rome.example", 2), IdentityMatch.OTHER, False, True, id="namesake"),
        pytest.param(machine("web", 2), IdentityMatch.OTHER, False, False, id="without a domain"),
        pytest.param(machine("shop.paris.example", 2), IdentityMatch.OTHER, False, False, id="replacement"),
        pytest.param(machine("Web.Paris.example", 2), IdentityMatch.CHANGED, True, False, id="reinstalled"),
        pytest.param(machine("web.rome.example", 1), IdentityMatch.CHANGED, True, False, id="moved"),
        pytest.param(machine("shop", 1), IdentityMatch.SAME, True, False, id="renamed"),
        pytest.param({}, IdentityMatch.UNKNOWN, True, False, id="unknown"),
    ],
)
def test_a_machine_is_known_by_its_id_or_its_full_name(
    other: dict[str, str], match: IdentityMatch, is_same: bool, is_of_other_domain: bool
) -> None:
    assert match_identity(PARIS, other) is match
    assert may_be_same_machine(PARIS, other) == is_same
    assert differ_in_domain(PARIS, other) == differ_in_domain(other, PARIS) == is_of_other_domain


@pytest.mark.parametrize("name", ["3f9c0a1b2d4e", "localhost.localdomain", "10.0.0.1", ""])
def test_a_name_without_a_domain_identifies_nothing(name: str) -> None:
    assert machine_identifiers(name, "uninitialized", "web") == {}


def test_the_id_of_a_machine_is_not_stored() -> None:
    identifiers = machine("web", 1)

    assert identifiers == {"machine": "6d10c522e3025094"}
    assert machine_label(identifiers) == "6d10c522"
    assert (is_of_machine(identifiers), is_of_machine({"uid": "1"})) == (True, False)
    assert (has_given_namespace(identifiers), has_given_namespace(machine("shop", 1))) == (False, True)


def test_machines_under_a_given_namespace_share_a_retention_unless_their_domains_differ() -> None:
    def clusters(*names: str) -> int:
        tags = [to_tag(machine(name, number, "prod")) for number, name in enumerate(names)]
        return len(lineages(enumerate(tags), for_removal=True))

    assert clusters("runner1", "runner2", "runner3") == 1
    assert clusters("web.paris.example", "web.rome.example") == 2


def test_an_older_tree_is_of_the_machine_that_has_saved_it() -> None:
    def identity(*tags: str) -> str:
        return SnapshotTags.parse(["host=web.paris.example", *tags]).identity

    assert identity("proof=tree-1", "namespace=web") == "full-host-name=web.paris.example"
    assert identity("proof=tree-1", "namespace=web", "identity=machine=1") == "machine=1"
    assert identity("proof=tree-1", "namespace=prod") == identity("proof=commit-1", "namespace=web") == ""
