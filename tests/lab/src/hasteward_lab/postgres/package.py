"""Packs the instance manager into one executable file, as the operator's image holds one binary."""

from __future__ import annotations

import io
import py_compile
import sys
import sysconfig
import zipfile
from pathlib import Path

from hasteward_lab.postgres.instance.settings import ARCHIVE_LINK

_MAIN = "import sys\nfrom instance.main import main\nsys.exit(main())\n"
# PostgreSQL calls wal-restore for every segment, so the shell serves it without starting Python. `-IS`
# isolates the interpreter from the host's packages and halves its startup time.
_STUB = """#!/bin/sh
[ "${{1:-}}" != wal-restore ] || exec cp "{archive}/wals/$4" "$5" 2>/dev/null
exec {python} -IS "$0" "$@"
"""


def build(scratch: Path) -> bytes:
    """Build the executable: a shell stub that starts this Python, followed by a zip of the compiled code.

    The pod needs ``sys.base_prefix``.
    """
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("__main__.py", _MAIN)
        for path in sorted((Path(__file__).parent / "instance").glob("*.py")):
            archive.write(path, f"instance/{path.name}")
            target = scratch / f"{path.stem}.pyc"
            mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
            py_compile.compile(
                str(path), str(target), f"instance/{path.name}", doraise=True, invalidation_mode=mode
            )
            archive.write(target, f"instance/{path.stem}.pyc")
            target.unlink()
    python = Path(sys.base_prefix, "bin", f"python{sysconfig.get_python_version()}")
    # shellcheck shell=sh
    stub = _STUB.format(python=python, archive=ARCHIVE_LINK)
    return stub.encode() + packed.getvalue()
