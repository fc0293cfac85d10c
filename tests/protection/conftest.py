"""A host and its mail server."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from receivers import Mailbox, mailbox  # noqa: F401  a fixture
from toy_cli import clean_environment  # noqa: F401  a fixture

from .host import Host


@pytest.fixture
def host(mailbox: Mailbox) -> Iterator[Host]:  # noqa: F811  the fixture above
    """Not in `tmp_path`, which the user of a scratch server cannot enter."""
    with tempfile.TemporaryDirectory(prefix="hsv-", dir="/tmp") as name:
        Path(name).chmod(0o755)
        made = Host(Path(name), mailbox)
        with made.cleanup:
            yield made
