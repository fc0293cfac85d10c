"""Packs the instance manager into one executable file, as the operator's image holds one binary."""

from __future__ import annotations

import io
import py_compile
import subprocess
import sys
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
_DEBIAN = "/usr/bin/python3"


def interpreter() -> tuple[str, str | None]:
    """Return a Python that pods can run, and the directory to mount for it (None if it is under /usr)."""
    if Path(_DEBIAN).exists():
        script = "import sys; print(*sys.version_info[:2])"
        result = subprocess.run([_DEBIAN, "-ISc", script], capture_output=True, text=True, check=False)
        if result.returncode == 0 and tuple(map(int, result.stdout.split())) >= (3, 11):
            return _DEBIAN, None
    executable = Path(getattr(sys, "_base_executable", sys.executable)).resolve()
    if executable.is_relative_to("/usr"):
        return str(executable), None
    return str(executable), sys.base_prefix


def build(scratch: Path, python: str) -> bytes:
    """Build the executable: a shell stub that starts the interpreter, followed by a zip of the code."""
    packed = io.BytesIO()
    can_precompile = _has_same_bytecode(python)
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("__main__.py", _MAIN)
        for path in sorted((Path(__file__).parent / "instance").glob("*.py")):
            archive.write(path, f"instance/{path.name}")
            if can_precompile:
                target = scratch / f"{path.stem}.pyc"
                mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
                py_compile.compile(
                    str(path), str(target), f"instance/{path.name}", doraise=True, invalidation_mode=mode
                )
                archive.write(target, f"instance/{path.stem}.pyc")
                target.unlink()
    # shellcheck shell=sh
    stub = _STUB.format(python=python, archive=ARCHIVE_LINK)
    return stub.encode() + packed.getvalue()


def _has_same_bytecode(python: str) -> bool:
    """Return whether `python` can load bytecode that this interpreter compiles."""
    script = "import importlib.util as u; print(u.MAGIC_NUMBER.hex())"
    result = subprocess.run([python, "-ISc", script], capture_output=True, text=True, check=False)
    import importlib.util

    return result.stdout.strip() == importlib.util.MAGIC_NUMBER.hex()
