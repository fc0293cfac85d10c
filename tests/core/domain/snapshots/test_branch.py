"""Whether one position in a history continues another, and the tag that stores a position."""

from __future__ import annotations

import pytest
from made_snapshots import at

from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.relation import DataState, Relation, relate


def on(position: dict[str, int], past: dict[str, int] | None = None, forgotten: int = 0) -> BranchPosition:
    return BranchPosition("h", position, past or {}, forgotten)


PROMOTED = on({"b": 150}, {"a": 100})


@pytest.mark.parametrize(
    ("earlier", "later", "expected"),
    [
        pytest.param(on({"a": 5}), on({"a": 9}), Relation.FOLLOWS, id="more commits"),
        pytest.param(on({"a": 9}), on({"a": 5}), Relation.FOLLOWS, id="a lagging replica"),
        pytest.param(on({"a": 100}), PROMOTED, Relation.FOLLOWS, id="a failover without loss"),
        pytest.param(on({"a": 101}), PROMOTED, Relation.FORK, id="a failover that loses a commit"),
        pytest.param(PROMOTED, on({"a": 100}), Relation.FORK, id="an idle old primary"),
        pytest.param(PROMOTED, on({"a": 900}), Relation.FORK, id="a busy old primary"),
        pytest.param(PROMOTED, on({"c": 900}, {"a": 100}), Relation.FORK, id="a second promotion"),
        pytest.param(PROMOTED, on({"c": 900}, {"a": 100}, 150), Relation.FOLLOWS, id="a forgotten line"),
        pytest.param(on({"a": 2, "b": 8}), on({"a": 3, "b": 5}), Relation.FORK, id="two writers"),
        pytest.param(on({"a": 2, "b": 8}), on({"a": 2, "b": 5}), Relation.FOLLOWS, id="lag on one line"),
        pytest.param(on({"a": 5}), on({"z": 9}), Relation.UNKNOWN, id="no common line"),
        pytest.param(PROMOTED, BranchPosition("new", {"b": 900}), Relation.FOLLOWS, id="an upgrade"),
    ],
)
def test_a_later_position_continues_an_earlier_one_unless_it_lacks_commits(
    earlier: BranchPosition, later: BranchPosition, expected: Relation
) -> None:
    assert relate(DataState("a", at(1), position=earlier), DataState("b", at(2), position=later)) is expected


def test_the_tag_keeps_its_format_and_has_no_comma() -> None:
    position = on({"line 2, new": 150, "b": 1}, {"line 1": 100}, 90)

    assert position.tag == "history=h&at:line+2%2C+new=150&at:b=1&left:line+1=100&forgotten=90"
    assert BranchPosition.of(position.tag) == position
    assert BranchPosition.of(PROMOTED.tag) == PROMOTED
    assert position.name == "b, line 2, new"


def test_the_tag_and_the_name_tell_where_a_line_began() -> None:
    position = BranchPosition("h", {"c": 9}, starts={"b": "0/1", "c": "0/5"}, promoted="60")

    assert position.tag == "history=h&at:c=9&from:b=0%2F1&from:c=0%2F5&promoted=60"
    assert BranchPosition.of(position.tag) == position
    assert position.name == "c from 0/5"


@pytest.mark.parametrize("tag", ["", "history=h", "at:a=1", "history=h&at:a=many"])
def test_an_invalid_tag_is_no_position(tag: str) -> None:
    assert BranchPosition.of(tag) is None


@pytest.mark.parametrize(
    ("position", "tag"),
    [
        (BranchPosition("h", {"a": 1}, writes=("a", "b")), "history=h&at:a=1&writes=a&writes=b"),
        (BranchPosition("h", {"a": 1}, writes=()), "history=h&at:a=1&writes="),
        pytest.param(BranchPosition("h", {}, writes=("a",)), "history=h&writes=a", id="after a reset"),
    ],
)
def test_the_tag_tells_which_lines_the_server_writes(position: BranchPosition, tag: str) -> None:
    assert (position.tag, BranchPosition.of(tag)) == (tag, position)
