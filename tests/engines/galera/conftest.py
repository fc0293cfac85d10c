"""What the tests of this folder share: a Galera cluster in memory, and a real server."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from local_servers import mariadb_11_8

from hasteward_lab.mariadb import hand

from tests.engines.galera.support import galera_kit as kit
from tests.engines.galera.support import galera_real as real
from tests.engines.galera.support.galera_kit import Stage
from tests.engines.galera.support.galera_site import Site


@pytest.fixture
def stage() -> Stage:
    """Three healthy servers."""
    return kit.Stage()


@pytest.fixture(scope="module")
def galera() -> Iterator[real.Node]:
    """A real server that is a Galera cluster of one."""
    # Use tmpfs: creating and dropping schemas is dominated by disk waits.
    memory = Path("/dev/shm")
    folder = Path(tempfile.mkdtemp(prefix="hsg-", dir=memory if os.access(memory, os.W_OK) else "/tmp"))
    node = real.Node(folder)
    try:
        node.make()
        node.start()
        yield node
    finally:
        node.kill()
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture(scope="module")
def galera_lab_11_8() -> Iterator[Site]:
    """Like `galera_lab`, with the version that mariadb-operator ships."""
    with ExitStack() as stack:
        with mariadb_11_8():
            found = Site(stack.enter_context(hand.well()))
        assert found.sql("db-2", "SELECT VERSION()").startswith("11.8.")
        found.fill()
        yield found


@pytest.fixture(scope="package")
def galera_lab() -> Iterator[Site]:
    """Three real members with the shop schema; every test leaves them healthy."""
    with hand.well() as lab:
        found = Site(lab)
        found.fill()
        yield found
