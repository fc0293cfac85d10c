"""Measures a directory and detects an interrupted restore in it."""

from __future__ import annotations

from hasteward import EngineContext, Place, RunFailed, capture

#: prefix of all names that hasteward creates in a saved directory
PREFIX = ".hasteward-"
#: exists while a restore moves entries
MARKER = f"{PREFIX}swap"
#: for scripts: only root can delete what is in a read-only directory
WIPE = """wipe() {
  rm -rf -- "$1" 2>/dev/null && return
  find "$1" -type d ! -perm -200 -exec chmod u+w {} + 2>/dev/null
  rm -rf -- "$1"
}
"""
#: a volume that was just formatted has lost+found, and is empty all the same
_MEASURE = """[ -d "$1" ] || { echo absent; exit 0; }
[ -e "$1/$2" ] && { echo swapping; exit 0; }
l=$(ls -A -- "$1") || exit 1
[ -n "$(printf '%s\\n' "$l" | grep -v -e "^$3" -e '^lost+found$')" ] || { echo empty; exit 0; }
[ -z "$4" ] || { du -sk -- "$1/" | cut -f1; exit; }
echo 0"""


def wiping(folder: str) -> list[str]:
    """The command that deletes a folder of ours."""
    return ["sh", "-c", WIPE + 'wipe "$1"', "sh", folder]


def measure(context: EngineContext, where: Place, folder: str, *, sized: bool = True) -> tuple[int, str]:
    """The size in bytes if `sized`, and what prevents a backup: ``absent``, ``swapping``, ``empty`` or ""."""
    answer = capture(context, where, ["sh", "-c", _MEASURE, "sh", folder, MARKER, PREFIX, "sized" * sized])
    said = answer.stdout.decode().strip()
    if said in {"absent", "swapping", "empty"}:
        return 0, said
    if not said.isdigit():
        raise RunFailed(f"{folder} in {where} cannot be read: {answer.stderr.strip()}", code="files.unread")
    return int(said) * 1024, ""
