"""A recorded break ends when the server's log is found to continue the chain after all."""

from __future__ import annotations

from contextlib import suppress

from logged_toy import LoggedToy, started

from hasteward.testing import Killed, KillNth
from hasteward_testing.faults import no_fault


def break_for_a_while(site: LoggedToy) -> None:
    """Let a run see an older volume, as when the wrong one was attached, and then put the right one back."""
    older = site.logs.copy_volume()
    site.logs.write()
    site.save()
    right = site.logs.copy_volume()
    site.logs.roll_back(older)
    assert site.save(may_back_up=True).broken
    site.logs.roll_back(right)
    site.logs.write()


def test_a_break_heals_when_the_seam_is_back_and_a_later_one_counts_again() -> None:
    site = started()
    for _ in range(2):
        break_for_a_while(site)
        assert site.chains[0].open_break

        assert site.save().broken is None

        (chain,) = site.chains
        assert (chain.open_break, chain.breaks) == (None, ())
        assert site.save().pieces == 0
        assert site.saved_rows() == site.rows


def test_a_killed_run_leaves_the_break_for_the_next_one_to_heal() -> None:
    for nth in range(1, 12):
        site = started()
        break_for_a_while(site)
        site.repository.on_call = KillNth(nth)
        with suppress(Killed):
            site.save()
        site.repository.on_call = no_fault

        assert site.save().broken is None
        assert site.chains[0].open_break is None
        assert site.saved_rows() == site.rows


def test_a_break_does_not_heal_if_the_log_was_off_afterwards() -> None:
    site = started()
    break_for_a_while(site)
    site.logs.is_off = True
    site.logs.write()
    site.save()
    site.logs.is_off = False

    assert site.save().broken
