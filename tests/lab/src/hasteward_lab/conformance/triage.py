"""Triage on real servers: it changes nothing and never reports a broken cluster as healthy."""

from __future__ import annotations

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode
from hasteward_lab.conformance.base import Conformance, Tools, another_cluster
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.conformance.picture import Picture, nothing_of_ours, writes
from hasteward_lab.conformance.site import Site

_TRIES = 6


class TriageConformance(Conformance):
    """Conformance tests of the command `triage`."""

    def test_triage_calls_a_healthy_cluster_healthy_and_changes_nothing(
        self, site: Site, hasteward: Hasteward
    ) -> None:
        """No API object and no byte of a data directory changes, and the API gets only read requests."""
        self.offers(Capability.TRIAGE)

        assert hasteward.json("triage", *site.where)["healthy"]
        _assert_triage_changes_nothing(site, hasteward)

    @pytest.mark.long
    def test_what_is_wrong_is_seen_and_looking_changes_nothing(
        self, site: Site, hasteward: Hasteward, tools: Tools
    ) -> None:
        """Triage reports each entry of `troubles` (there must be one) as unhealthy and changes nothing."""
        self.offers(Capability.TRIAGE)
        assert self.troubles, "name at least one thing that can be wrong in `troubles`"
        for name, broken in self.troubles.items():
            with broken(site) as sick:
                tool = hasteward if sick is site else tools(sick)
                answer = tool.answer("triage", *sick.where, status=ExitCode.UNHEALTHY)
                assert answer["data"]["healthy"] is False, name
                _assert_triage_changes_nothing(sick, tool, status=ExitCode.UNHEALTHY)
            site.settle()
        assert hasteward.json("triage", *site.where)["healthy"]

    def test_a_cluster_that_does_not_exist_is_bad_input_and_nothing_is_touched(
        self, site: Site, hasteward: Hasteward
    ) -> None:
        """Every command exits with 3, without an API write, an exec or a snapshot."""
        engine = self.offers()
        commands = {
            Capability.TRIAGE: ("triage",),
            Capability.DUMP: ("backup",),
            Capability.RESTORE: ("restore", "--yes"),
            Capability.HEAL: ("repair", "--yes"),
        }
        supported = [argv for capability, argv in commands.items() if engine.supports(capability)]
        site.lab.clear_audit()
        for argv in supported:
            verb, *rest = argv
            answer = hasteward.answer(verb, *another_cluster(site.where), *rest, status=ExitCode.INVALID)
            assert answer["errors"][0]["hint"] or answer["errors"][0]["message"], verb

        assert supported
        assert writes(site.lab, site.context) == []
        nothing_of_ours(site.lab)
        assert hasteward.backups() == []


def _assert_triage_changes_nothing(site: Site, hasteward: Hasteward, *, status: int = 0) -> None:
    """Assert that triage sends no write request and changes no object or file.

    Servers also write in the background, so one unchanged attempt is enough: a change made by triage would
    show every time.
    """
    changed: list[str] = []
    for attempt in range(_TRIES):
        if attempt % 3 == 0:  # not every time: a server writes again a few seconds after a checkpoint
            site.rest()
        site.lab.clear_audit()
        before = Picture.of(site.lab)
        hasteward.answer("triage", *site.where, status=status)
        changed = before.changed(Picture.of(site.lab))
        assert writes(site.lab, site.context) == []
        if not changed:
            return
    pytest.fail(f"triage changed: {', '.join(changed)}")
