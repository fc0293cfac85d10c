"""The archives of what releases have stored. Their repositories lack the reserve of disk space."""

from __future__ import annotations

import tarfile
from pathlib import Path


def unpack(release: str, archive: str, into: Path) -> None:
    with tarfile.open(Path(__file__).parent / release / archive) as packed:
        packed.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has none
        packed.extractall(into)  # noqa: S202  our own archive
