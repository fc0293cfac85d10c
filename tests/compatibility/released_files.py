"""The archives of what releases have stored. Their repositories lack the reserve of disk space."""

from __future__ import annotations

import tarfile
from pathlib import Path


def unpack(release: str, archive: str, into: Path) -> None:
    with tarfile.open(Path(__file__).parent / release / archive) as packed:
        packed.extractall(into, filter="data")
