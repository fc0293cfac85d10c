"""What can be added to an error after it was made."""

from __future__ import annotations

from hasteward.domain.errors import Refused


def refusal() -> Refused:
    return Refused("the table has rows", code="toy.rows")


def test_a_forcible_error_names_the_flag_that_overrides_it() -> None:
    assert not refusal().is_forcible
    assert refusal().forcible().is_forcible
    assert refusal().forcible().forcing_flag == "--force"
    assert refusal().forcible("--replace").forcing_flag == "--replace"


def test_an_error_is_about_an_existing_table_only_if_marked() -> None:
    assert not refusal().is_of_existing_table
    assert refusal().of_existing_table().is_of_existing_table


def test_each_added_hint_has_its_own_line() -> None:
    error = refusal()

    error.add_hint("empty the table")
    error.add_hint("try again")

    assert error.hint == "empty the table\ntry again"
