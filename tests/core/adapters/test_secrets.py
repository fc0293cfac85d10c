"""Masking a secret must not reveal it."""

from __future__ import annotations

import pytest

from hasteward.adapters.secrets import Secrets


@pytest.mark.parametrize("secret", ["repository", "back", "hasteward", "tearoom"])
def test_a_secret_that_is_a_common_word_or_name_stays_visible_in_sentences(secret: str) -> None:
    secrets = Secrets([secret])
    secrets.show("tearoom")
    sentence = "the repository has no backup: hasteward backup --cluster=tearoom"

    assert secrets(sentence) == sentence


@pytest.mark.parametrize(
    "shape", ["  {}", "a\n{}\nb", "RESTIC_PASSWORD={} x", '{{"password": "{}"}}', "https://me:{}@host"]
)
def test_a_common_word_is_masked_where_it_is_shown_as_a_secret(shape: str) -> None:
    assert Secrets(["repository"])(shape.format("repository")) == shape.format("***")


@pytest.mark.parametrize("secret", ["fullmatch", "SHORTEST"])
def test_a_secret_that_occurs_only_in_our_source_code_is_hidden_everywhere(secret: str) -> None:
    assert Secrets([secret])(f"login as {secret} failed") == "login as *** failed"


@pytest.mark.parametrize("secret", ["marmalade", "hunter2", "open the repository"])
def test_anything_else_is_hidden_everywhere(secret: str) -> None:
    assert Secrets([secret, secret[:5]])(f"it said x{secret}y") == "it said x***y"
