"""Amounts of money come back as they were, whatever the locales of the dumps and of the script's session."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward_sql.postgresql.comparison.money import dump_locale

from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop, summary
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, WithGerman


@pytest.mark.parametrize(
    ("user", "database", "locale"),
    [("ann", "shop", "a"), ("bob", "shop", "b"), ("cy", "shop", "shop"), ("cy", "other", "server")],
)
def test_the_locale_of_a_dump_follows_the_precedence_of_settings(
    user: str, database: str, locale: str
) -> None:
    settings = [{"role": "ann", "config": ["lc_monetary=a"]}, {"role": None, "config": ["lc_monetary=shop"]}]
    catalog = {
        "databases": {"shop": {"settings": settings}},
        "roles": [{"name": name, "settings": ["jit=off", "lc_monetary=b"]} for name in ("ann", "bob")],
        "configuration": {"lc_monetary": "server"},
    }

    assert dump_locale(catalog, database, user) == locale


def test_an_old_backup_has_an_unknown_locale() -> None:
    assert (dump_locale({}, "shop", "ann"), dump_locale({"configuration": {}}, "shop", "ann")) == ("", "C")


@pytest.fixture
def shop(postgres: Postgres, keep: Any, tmp_path: Path) -> Iterator[Shop]:
    server = WithGerman(postgres.programs)
    yield Shop(server, keep(server), tmp_path / "back.sql")
    server.stop()


@pytest.mark.servers
def test_money_is_read_in_the_locale_of_the_dump_or_not_at_all(shop: Shop) -> None:
    shop.create("""CREATE TABLE prices (id int PRIMARY KEY, price money);
        INSERT INTO prices VALUES (1, 1234.5), (2, 7); ALTER DATABASE shop SET lc_monetary = 'de_DE.UTF-8'""")
    before = shop.lose("DELETE FROM prices WHERE id = 1")
    assert "1.234,50 €" in shop.file.read_text()

    shop.apply(PGOPTIONS="-c lc_monetary=C")

    assert shop.rows() == before
    in_german = shop.backup()
    shop.sql("DELETE FROM prices WHERE id = 1; ALTER DATABASE shop RESET lc_monetary")
    result = shop.compare(in_german)
    assert summary(result) == {"prices": (1, 0, 0)}
    assert "money in lc_monetary C" in result.tables[0].notes[0].text
    assert "nothing to put back" in shop.file.read_text()
