"""The real-server conformance tests for galera, on three MariaDB members."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from types import MappingProxyType
from typing import Any

import pytest
import sweeps

from hasteward_lab.conformance import LabConformance, Repair

from tests.engines.galera.support.galera_site import Site, member_down

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1200)]


@contextmanager
def first_leads(site: Site) -> Iterator[Site]:
    """A healthy cluster whose primary is the first member."""
    site.lead("db-0")
    yield site


@contextmanager
def primary_apart(site: Site) -> Iterator[Site]:
    """The primary, db-0, was recreated as a second, empty cluster."""
    site.lead("db-0")
    with site.apart("db-0"):
        yield site


@contextmanager
def diverged(site: Site) -> Iterator[Site]:
    """db-2 was recreated as a second cluster and has taken a write."""
    with site.apart("db-2"):
        site.sql("db-2", "CREATE DATABASE stray; CREATE TABLE stray.t (n INT PRIMARY KEY)")
        yield site


REPAIRS = (
    ("primary-made-anew", Repair(first_leads, ("-i", "0", "--force", "--no-escrow"))),
    ("primary-apart", Repair(primary_apart, ("--no-escrow",))),
    ("diverged", Repair(diverged, ("-i", "2", "--force"))),
)


@pytest.mark.smoke("journey")
class TestGalera(LabConformance):
    subject = Site
    kills = sweeps.size(2, 10)
    troubles = MappingProxyType({"member-down": member_down})
    repairs = MappingProxyType(dict(sweeps.dice().sample(REPAIRS, sweeps.size(1, len(REPAIRS)))))

    @pytest.fixture(scope="class")
    @classmethod
    def site(cls, galera_lab: Site) -> Site:
        """The folder's cluster."""
        galera_lab.settle()
        return galera_lab

    def test_op1757_the_members_agree_on_what_was_restored_into_the_cluster_it_is_of(
        self, journey: Any
    ) -> None:
        """mariadb-operator #1757: the restore itself checks every member."""
        agreed = "db-0, db-1, db-2 have equal checksums of 4 tables, and agree on 1 sequence"
        assert agreed in journey.answer["data"]["checks"]


@pytest.mark.long
class TestGaleraAsShipped(TestGalera):
    @pytest.fixture(scope="class")
    @classmethod
    def site(cls, galera_lab_11_8: Site) -> Site:
        """MariaDB 11.8."""
        return galera_lab_11_8
