"""What can be added to an error after it was made."""

from __future__ import annotations

import pickle

from hasteward.domain.errors import Held, Refused, RunFailed, SettingMissing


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


def program_fields(error: RunFailed) -> tuple[object, ...]:
    return error.program_task, error.program_status, error.program_stderr


def failed_load() -> RunFailed:
    error = RunFailed("the load in db/a exited with 3: the load is bad", hint="look", code="load.failed")
    return error.of_program("the load", 3, "the load is bad")


def test_a_program_error_is_reworded_in_its_message_and_its_fields() -> None:
    renamed = failed_load().reworded(task="table t")
    shortened = failed_load().reworded(stderr="bad")

    assert renamed.message == "table t in db/a exited with 3: the load is bad"
    assert program_fields(renamed) == ("table t", 3, "the load is bad")
    assert shortened.message == "the load in db/a exited with 3: bad"
    assert program_fields(shortened) == ("the load", 3, "bad")
    assert (shortened.hint, shortened.code) == ("look", "load.failed")


def test_a_program_error_keeps_its_fields_in_another_process() -> None:
    copy = pickle.loads(pickle.dumps(failed_load()))  # noqa: S301  our own bytes

    assert program_fields(copy) == ("the load", 3, "the load is bad")


def test_a_missing_setting_has_a_name_and_may_say_why() -> None:
    plain = SettingMissing("--engine is required").named("engine")

    assert (plain.setting, plain.says_why) == ("engine", False)
    assert SettingMissing("--engine is required: two have it").named("engine", says_why=True).says_why


def test_what_stays_is_as_recorded_or_else_the_message_up_to_its_first_colon() -> None:
    message = "a stays fenced: b has failed: no space"

    assert Held(message).keeping("the fence of a stays").what_stays == "the fence of a stays"
    assert Held(message).what_stays == "a stays fenced"
