"""Each engine in this repository describes itself as the contract requires."""

from __future__ import annotations

from types import MappingProxyType

from command_lines import BY_NAME

from hasteward_cnpg.plugin import plugin as cnpg
from hasteward_galera.plugin import plugin as galera
from hasteward_standalone.plugin import plugin as standalone
from hasteward_testing.conformance import InfoConformance
from hasteward_vault.plugin import plugin as vault


class TestCnpg(InfoConformance):
    engine = cnpg


class TestGalera(InfoConformance):
    engine = galera


class TestStandalone(InfoConformance):
    engine = standalone
    options = MappingProxyType({"db_type": "mariadb"})


class TestVault(InfoConformance):
    engine = vault


def test_what_an_engine_ignores_are_settings_that_there_are() -> None:
    named = {
        one: engine.info().name
        for engine in (cnpg, galera, standalone, vault)
        for one in engine.info().ignores
    }

    assert {one: name for one, name in named.items() if one not in BY_NAME} == {}
