"""The image ``hasteward``: the current installation, for the operator and its Jobs."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from hasteward_lab.state import LabImage


def own_image() -> LabImage:
    """Build the image from this interpreter's program and module directories."""
    restic = shutil.which("restic")
    programs = [f"{sys.prefix}/bin"]
    if restic:
        programs.append(str(Path(restic).parent))
    # `python -m` adds the working directory to sys.path, but it is not part of the installation.
    import_paths = (entry for entry in sys.path if Path(entry).is_dir() and Path(entry) != Path.cwd())
    modules = [sys.prefix, sys.base_prefix, *import_paths]
    folders = dict.fromkeys(folder for folder in (*programs, *modules) if Path(folder).is_absolute())
    # /usr is mounted in every pod anyway.
    mounted = tuple(folder for folder in folders if not Path(folder).is_relative_to("/usr"))
    return LabImage("hasteward", ("hasteward",), mounted)
