"""The free space that a restore of directories reads from df."""

from __future__ import annotations

import pytest

from hasteward_standalone.files.restore.run import _free


@pytest.mark.parametrize("line", ["/dev/vda 90 20 70 23% /srv/my site", "//nas/disk 2  90  20  70  - /mnt"])
def test_names_with_spaces_do_not_shift_the_columns(line: str) -> None:
    assert _free(f"Filesystem\n{line}\n", "/srv") == 70 * 1024
