"""Who has the latest data: beside one Primary component, beside several, and without any."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Authority
from hasteward_galera.analyse.authority import AuthorityDecision, decide_authority
from hasteward_galera.analyse.components import components
from hasteward_galera.analyse.questions import OpenQuestion, Uncertainty
from hasteward_galera.analyse.standing import Standing, contents_of
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.resources import ZERO

from tests.engines.galera.support.galera_evidence import (
    FAILED,
    NO_SOCKET,
    NOTHING,
    damaged,
    empty,
    files,
    member,
    pod,
    seen,
    serving,
    stopped,
    unfinished,
    unjoined,
)

PAIR = (serving(0, 10, "ab"), serving(1, 10, "ab"))
THE_PAIR = "db-0, db-1 (2 members, at U:10)"
WAITING = member(1, pod=pod(ready=False), server=NO_SOCKET)


def verdict_of(
    evidence: Evidence, authority: Authority, standings: str, *questions: OpenQuestion
) -> AuthorityDecision:
    """The verdict in which nobody is newest; `standings` has a word for each member."""
    found = components(evidence)
    return AuthorityDecision(
        authority,
        "; ".join(one.text for one in questions),
        questions,
        {one.name: Standing(word) for one, word in zip(evidence.members, standings.split(), strict=True)},
        {one.name: contents_of(one) for one in evidence.members},
        found,
        component=found[0] if len(found) == 1 else None,
        leader="",
        newest=(),
    )


# --- one Primary component ---


@pytest.mark.parametrize(
    ("third", "standing", "limit"),
    [
        (member(2, files=files(-1, "abc")), "contained", ""),
        (unjoined(2), "unjoined", " except db-2 (data without a history cannot be compared)"),
        (
            stopped(2, 5, "ABC"),
            "presumed",
            " (for db-2 this is only likely, by its seqno; it is not overwritten without --force)",
        ),
    ],
)
def test_a_proof_says_whose_data_it_does_not_cover(third: MemberEvidence, standing: str, limit: str) -> None:
    evidence = seen(*PAIR, third)

    assert decide_authority(evidence) == replace(
        verdict_of(evidence, Authority.PROVABLE, f"in in {standing}"),
        reason=f"{THE_PAIR} is the only Primary component and has the data of all members{limit}",
        newest=("db-0", "db-1"),
    )


def test_a_server_is_newest_only_if_it_has_applied_what_it_has_received() -> None:
    servers = [(10, 3, "Synced"), (9, 0, "Synced"), (9, 1, "Synced"), (10, 0, "Joined")]
    members = (
        serving(n, at, "abcd", queue=queue, state=state) for n, (at, queue, state) in enumerate(servers)
    )

    assert decide_authority(seen(*members)).newest == ("db-0", "db-1")


@pytest.mark.parametrize(
    ("third", "nodes", "standing"),
    [
        (member(2, pod=pod()), "abc", Standing.CONTAINED),
        (member(2, pod=FAILED), "abc", Standing.CONTAINED),
        (serving(2, -1, state="Joining"), "abc", Standing.CONTAINED),
        (member(2, pod=pod()), "ab", Standing.UNKNOWN),
        (member(2), "abc", Standing.UNKNOWN),
        (member(2, pod=NOTHING), "abc", Standing.UNKNOWN),
        (replace(stopped(2, 12, "C"), pod=pod()), "abc", Standing.OWN),
        (serving(2, 12, "C", primary=False), "abc", Standing.OWN),
        (serving(2, 1, "c", "V", empty=True), "ab", Standing.EMPTY),
    ],
)
def test_the_view_vouches_only_for_a_running_member_of_which_nothing_else_is_known(
    third: MemberEvidence, nodes: str, standing: Standing
) -> None:
    verdict = decide_authority(seen(serving(0, 10, nodes), serving(1, 10, nodes), third))

    assert verdict.standings == {"db-0": Standing.IN, "db-1": Standing.IN, "db-2": standing}
    assert (verdict.authority is Authority.PROVABLE) is standing.holds_nothing_else


@pytest.mark.parametrize(
    ("others", "standings", "whom"),
    [
        (PAIR, "in in own", THE_PAIR),
        ((stopped(0, 10, "ab"), stopped(1, 9, "ab")), "in contained own", "db-0"),
    ],
)
@pytest.mark.parametrize(
    ("third", "kind", "text"),
    [
        (stopped(2, 99, uuid="V"), Uncertainty.OTHER_HISTORY, "has another history (V:99) than"),
        (
            stopped(2, 10, "c"),
            Uncertainty.OWN_BRANCH,
            "is at U:10 and was last in a component with db-2, of which no process moved on to",
        ),
        (
            stopped(2, 5, ""),
            Uncertainty.OWN_BRANCH,
            "is at U:5, and has no record of its last component that links it to",
        ),
    ],
)
def test_a_member_that_went_its_own_way_is_a_divergence_whatever_its_seqno(
    others: tuple[MemberEvidence, ...],
    standings: str,
    whom: str,
    third: MemberEvidence,
    kind: Uncertainty,
    text: str,
) -> None:
    evidence, question = seen(*others, third), OpenQuestion(kind, f"db-2 {text} {whom}", "db-2")

    assert decide_authority(evidence) == verdict_of(evidence, Authority.DIVERGED, standings, question)


def test_a_silent_member_may_link_two_branches_but_not_two_histories() -> None:
    verdict = decide_authority(seen(PAIR[0], member(1, pod=pod()), stopped(2, 5, "c"), damaged(3)))

    assert (verdict.authority, verdict.illegible) == (Authority.UNDETERMINABLE, ())
    assert [one.member for one in verdict.questions] == ["db-2", "db-3", ""]
    assert verdict.reason.endswith("; only 1 of the 2 servers of the component answered")
    verdict = decide_authority(seen(*PAIR, stopped(2, 5, uuid="V"), damaged(3)))
    assert (verdict.authority, verdict.illegible) == (Authority.DIVERGED, ())


@pytest.mark.parametrize(
    "members", [PAIR, (*PAIR, damaged(2)), (*PAIR, serving(2, 9, "c")), (stopped(0, 1),), (empty(0),)]
)
def test_nothing_is_decided_without_the_list_of_members(members: tuple[MemberEvidence, ...]) -> None:
    verdict = decide_authority(replace(seen(*members), inventory=FAILED))

    assert (verdict.authority, verdict.newest, verdict.illegible) == (Authority.UNDETERMINABLE, (), ())
    assert verdict.questions[0] == OpenQuestion(
        Uncertainty.INVENTORY, "the pods and PVCs could not be listed (timed out)"
    )


# --- several ---


@pytest.mark.parametrize(
    ("fourth", "standing"),
    [
        (stopped(3, 5, "cd"), "contained"),
        (stopped(3, 5, "d"), "own"),
        (member(3), "unknown"),
        (empty(3), "empty"),
    ],
)
@pytest.mark.parametrize(("primary", "sides"), [("db-2", "own own in"), ("db-3", "in in own")])
def test_in_a_split_brain_the_reference_is_where_the_clients_go_else_the_larger_side(
    primary: str, sides: str, fourth: MemberEvidence, standing: str
) -> None:
    evidence = seen(*PAIR, serving(2, 11, "c"), fourth, primary=primary)
    text = f"2 Primary components accept writes independently: {THE_PAIR} and db-2 (1 member, at U:11)"

    assert decide_authority(evidence) == verdict_of(
        evidence, Authority.DIVERGED, f"{sides} {standing}", OpenQuestion(Uncertainty.TWO_COMPONENTS, text)
    )


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ((*PAIR, serving(2, 9)), "the component changed while its 3 servers were queried"),
        (
            (*PAIR, serving(2, 9, view=None)),
            "the components could not be told apart: not every server has a view of its component",
        ),
        (
            (serving(0, 9, "a", view=None), serving(1, 9, "b", view=None)),
            "db-0, db-1 report a component of 1, so not all are in the same one",
        ),
    ],
)
def test_answers_that_do_not_fit_together_prove_neither_health_nor_a_split(
    members: tuple[MemberEvidence, ...], text: str
) -> None:
    verdict = decide_authority(seen(*members))

    assert verdict.authority is Authority.UNDETERMINABLE
    assert verdict.questions == (OpenQuestion(Uncertainty.UNSETTLED, text),)


# --- none ---


def test_after_an_outage_the_highest_seqno_wins_over_the_primary_and_its_flag() -> None:
    evidence = seen(stopped(0, 9, safe=True), stopped(1, 10), stopped(2, 10))

    assert decide_authority(evidence) == replace(
        verdict_of(evidence, Authority.PROVABLE, "contained in contained"),
        reason="there is no Primary component, and db-1 has the data of all members, up to U:10",
        leader="db-1",
        newest=("db-1", "db-2"),
    )


@pytest.mark.parametrize(
    ("second", "newest"),
    [
        (stopped(1, 10), ("db-1", "db-0")),
        (damaged(1, 10, "abc"), ("db-0",)),
        (stopped(1, 10, "AB"), ("db-1",)),
    ],
)
def test_among_equals_the_primary_leads_if_its_files_open(
    second: MemberEvidence, newest: tuple[str, ...]
) -> None:
    verdict = decide_authority(seen(stopped(0, 10), second, empty(2), primary="db-1"))

    assert (verdict.leader, verdict.newest) == (newest[0], newest)


@pytest.mark.parametrize(
    ("second", "text"),
    [
        (member(1), "the data of db-1 could not be read (timed out)"),
        (
            member(1, files=files(-1, "abc")),
            "db-1 was not shut down cleanly, and its position was not recovered (timed out)",
        ),
        (
            member(1, files=files(9)),
            (
                "db-1 is at U:9, but its last component could not be read, and a seqno alone does not"
                " identify a branch"
            ),
        ),
    ],
)
def test_nobody_leads_while_one_member_is_not_read_in_full(second: MemberEvidence, text: str) -> None:
    evidence, question = seen(stopped(0, 10), second), OpenQuestion(Uncertainty.UNREAD, text, "db-1")

    assert decide_authority(evidence) == verdict_of(
        evidence, Authority.UNDETERMINABLE, "in unknown", question
    )


@pytest.mark.parametrize(
    ("second", "authority", "standing", "question"),
    [
        (
            unfinished(1),
            Authority.UNDETERMINABLE,
            "unfinished",
            OpenQuestion(Uncertainty.NO_DATA, "no member has data of a Galera cluster"),
        ),
        (
            unjoined(1),
            Authority.DIVERGED,
            "unjoined",
            OpenQuestion(
                Uncertainty.OTHER_HISTORY,
                "db-1 has data without a position (zero UUID), which cannot be compared",
                "db-1",
            ),
        ),
        (
            member(1),
            Authority.UNDETERMINABLE,
            "unknown",
            OpenQuestion(Uncertainty.UNREAD, "the data of db-1 could not be read (timed out)", "db-1"),
        ),
    ],
)
def test_an_empty_member_never_leads(
    second: MemberEvidence, authority: Authority, standing: str, question: OpenQuestion
) -> None:
    evidence = seen(empty(0), second)

    assert decide_authority(evidence) == verdict_of(evidence, authority, f"empty {standing}", question)


def test_beside_files_that_no_server_opens_the_best_of_the_others_is_named() -> None:
    assert decide_authority(seen(damaged(0, 99), stopped(1, 10))).reason == (
        "grastate.dat of db-0 says U:99, but no server starts on its files (corrupt page);"
        " of the others, db-1 is the most advanced, at U:10"
    )


@pytest.mark.parametrize(
    ("members", "illegible", "newest"),
    [
        ((*PAIR, damaged(2)), ("db-2",), ("db-0", "db-1")),
        ((damaged(0), stopped(1, 10)), ("db-0",), ("db-1",)),
        ((damaged(0), damaged(1)), ("db-0", "db-1"), ()),
        ((damaged(0), stopped(1, 10, "b"), stopped(2, 9, "c")), ("db-0",), ()),
        ((damaged(0), WAITING, stopped(2, 10)), (), ()),
        ((serving(0, 10, "a", view=None), stopped(1, 9)), (), ()),
        # servers under the zero UUID have gone on from any position
        ((serving(0, 3, "a", ZERO), WAITING, stopped(2, 10)), ("db-0", "db-1"), ()),
        ((serving(0, 3, "a", ZERO), member(1)), (), ()),
        ((*PAIR, serving(2, 3, "c", ZERO)), (), ()),
    ],
)
def test_a_person_may_go_on_without_a_position_only_if_no_read_can_tell_more(
    members: tuple[MemberEvidence, ...], illegible: tuple[str, ...], newest: tuple[str, ...]
) -> None:
    verdict = decide_authority(seen(*members))

    assert (verdict.authority, verdict.illegible, verdict.newest) == (
        Authority.UNDETERMINABLE,
        illegible,
        newest,
    )


def test_the_members_of_several_new_components_are_all_empty() -> None:
    reseeded = (serving(1, 1, "b", "V", empty=True), serving(2, 1, "c", "W", empty=True))

    standing = decide_authority(seen(serving(0, 9, "a"), *reseeded)).standings

    assert (standing["db-1"], standing["db-2"]) == (Standing.EMPTY, Standing.EMPTY)
