"""What the token of a plan is bound to."""

from __future__ import annotations

import copy
import pickle

from hasteward import GivenUp, Plan


def plan_that_gives_up(*texts: str) -> Plan:
    return Plan("restore", (), gives_up=texts)


def test_the_text_has_the_parts_that_were_given() -> None:
    texts = [
        GivenUp("table t"),
        GivenUp("table t", "2 rows"),
        GivenUp("table t", "2 rows", remark="as it is"),
    ]

    assert texts == ["table t", "table t (2 rows)", "table t (2 rows) as it is"]


def test_a_name_with_a_parenthesis_is_bound_whole() -> None:
    old = plan_that_gives_up(GivenUp("database shop (old)", "1 MiB"))
    new = plan_that_gives_up(GivenUp("database shop (new)", "1 MiB"))

    assert (old.replaced, new.replaced) == (("database shop (old)",), ("database shop (new)",))
    assert old.token != new.token


def test_the_detail_and_the_remark_do_not_change_the_token() -> None:
    before = plan_that_gives_up(GivenUp("database shop", "1 MiB", remark="kept as a"))
    after = plan_that_gives_up(GivenUp("database shop", "2 MiB", remark="kept as b"))

    assert before.token == after.token


def test_the_subject_of_a_plain_string_ends_at_its_first_parenthesis() -> None:
    plain = plan_that_gives_up("database shop (1 MiB) as it is (now)")

    assert plain.replaced == ("database shop",)
    assert plain.token == plan_that_gives_up(GivenUp("database shop", "2 MiB")).token


def test_a_copy_keeps_its_subject() -> None:
    original = GivenUp("database shop (old)", "1 MiB")

    for copied in (copy.deepcopy(original), pickle.loads(pickle.dumps(original))):  # noqa: S301 (our own bytes)
        assert (copied, copied.subject) == ("database shop (old) (1 MiB)", "database shop (old)")
