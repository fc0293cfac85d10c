"""Finds out which tar a container has, and the options to call it with.

GNU tar saves ACLs, extended attributes (capabilities are one) and sparse files. Other implementations do not,
and cannot read everything that GNU tar writes.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from hasteward import Algorithm, EngineContext, Place, Refused, capture, located
from hasteward_standalone.facts.patterns import Patterns, escaped
from hasteward_standalone.files.collect.scripts import as_fed, reading_argv

#: recorded in the catalog of a backup
GNU, PLAIN = "gnu", "plain"
_ATTRIBUTES = (
    "--acls",
    "--xattrs",
    "--xattrs-include=user.*",
    "--xattrs-include=trusted.*",
    "--xattrs-include=security.capability",
)
#: without access times and process id, which would change every header and defeat deduplication
_CREATE = (
    "--format=posix",
    "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime",
    *_ATTRIBUTES,
)
#: A pattern without ``?``, ``[^a]`` and ``[é]``, which match one byte of a character in some locales.
_IN_ANY_LOCALE = re.compile(r"(?:\\.|[^?[\\]|\[[0-9A-Za-z_-]+\])*")
_CHANGED = re.compile(r"^changed: \./(.*)$", re.MULTILINE)
_KIND = "tar --help 2>&1 | grep -q -- --xattrs-include && echo gnu; exit 0"
#: prints whether a directory has content that only GNU tar can extract: sparse files, long names, huge files
_SPECIAL = r"""trap 'exit 143' TERM PIPE
cd -- "$1" && find . -type f -printf '%b %s %P\n' 2>/dev/null | LC_ALL=C awk '
$1 * 512 < $2 && $2 > 65536 { s = 1 } length($0) > 90 || $2 > 8000000000 { s = 1 } END { print s + 0 }'"""
#: For scripts: $x are the options that keep attributes, $c those to create such an archive. Options from the
#: environment could leave files out or rename them.
SHELL = f"""unset TAR_OPTIONS
x= c=
if tar --help 2>&1 | grep -q -- --xattrs-include; then
  x='{" ".join(_ATTRIBUTES)}' c=--format=posix
fi
"""


#: A file that is removed during the backup is ignored, as is a directory whose entries change. A file that
#: changes while it is read is named on a line ``changed: NAME``; other implementations than GNU tar do not
#: notice, so there it is every file of the last argument that was written since tar began. The locale's
#: character set is kept, for file names.
#: With the trap, a terminated shell reaps tar, as `hasteward_kit.streams.wrapper` demands.
READ = r"""trap 'exit 143' TERM
cd -- "$1" && shift || exit
LC_CTYPE=${LC_ALL:-${LC_CTYPE:-${LANG:-}}} LC_COLLATE=C LC_MESSAGES=C
export LC_CTYPE LC_COLLATE LC_MESSAGES
unset LC_ALL LANGUAGE TAR_OPTIONS
begun=$(date +%s)
exec 3>&1
said=$(exec tar "$@" 2>&1 >&3 3>&-)
status=$?
exec 3>&-
case $status:$said in 0:* | [12]:?*) ;; *) printf '%s\n' "$said" >&2; exit "$status" ;; esac
for last; do :; done
[ "$1" = --format=posix ] || find "$last" -type f -exec stat -c '%Y %n' {} + 2>/dev/null |
  awk -v begun="$begun" '$1 > begun { sub(/^[0-9]+/, "changed:"); print }' >&2
printf '%s\n' "$said" | {
  failed=
  while IFS= read -r line; do
    name=${line#*: }
    case $line in
    '' | *': socket ignored' | *'error exit delayed'* | *'failure status due to previous errors') ;;
    *': ./'*': File removed before we read it' | *': ./'*': No such file or directory') ;;
    *': File shrank by '*) printf 'changed: %s\n' "${name%: File shrank by *}" ;;
    *': file changed as we read it')
      name=${name%: file changed as we read it}
      [ -d "$name" ] && [ ! -L "$name" ] || printf 'changed: %s\n' "$name" ;;
    *) failed="$failed$line
" ;;
    esac
  done
  printf %s "$failed"
  [ "$status" = 0 ] || [ -z "$failed" ]
} >&2 || exit "$status"
"""


@dataclass(frozen=True, slots=True)
class Tar:
    """The tar of a container; `algorithm` is the digest available there."""

    gnu: bool
    algorithm: Algorithm

    def create(self, *, special: bool) -> Sequence[str]:
        """Return the options to create an archive. A `special` directory may have sparse files."""
        if not self.gnu:
            return ()
        return (*_CREATE, "--sparse") if special else _CREATE

    def excluding(
        self, patterns: Patterns, paths: Sequence[str], spared: Sequence[str] = ()
    ) -> tuple[list[str], str]:
        """Return the options and the standard input that make tar leave out the excluded files.

        `paths` are the entries that match `patterns`; the `spared` paths are saved all the same. They are
        listed on standard input, unless tar can be given their pattern. That is better, because it also
        covers the files that are created from now on.
        """
        handed = {}
        for pattern in patterns.relative:
            spelling = self._spelling(pattern)
            if spelling and not any(map(Patterns((pattern,)).matches, spared)):
                handed[pattern] = spelling
        by_tar = Patterns(tuple(handed))
        excluded = sorted(set(paths) - set(spared))
        feed = "\n".join(_exclusion_line(path) for path in excluded if not by_tar.matches(path))
        flags = ["--no-wildcards-match-slash"] if self.gnu else []
        flags += [f"--exclude={spelling}" for spelling in handed.values()]
        if feed:
            flags += ["-X", "/dev/stdin"]
        return flags, feed

    def _spelling(self, pattern: str) -> str:
        """Return a relative pattern as tar's ``--exclude`` takes it; "" if tar may read it otherwise."""
        at_any_depth = pattern.startswith("**/")
        body = pattern.removeprefix("**/").removesuffix("/**")
        names = body.split("/")
        # tar calls the directory itself ".", and has no **.
        if "**" in names or (at_any_depth and Patterns((names[0],)).matches(".")):
            return ""
        # Other tars let a * match slashes.
        if not _IN_ANY_LOCALE.fullmatch(body) or not (self.gnu or (at_any_depth and len(names) == 1)):
            return ""
        return body if at_any_depth else f"./{body}"

    def changed(self, stderr: str) -> list[str]:
        """Return the relative paths that `READ` has named as changed."""
        names = list(dict.fromkeys(_CHANGED.findall(stderr)))
        return list(map(_unquoted, names)) if self.gnu else names

    @property
    def extract(self) -> Sequence[str]:
        """The options to extract an archive with all attributes."""
        return _ATTRIBUTES if self.gnu else ()


def _unquoted(name: str) -> str:
    """Undo the escapes in a message of GNU tar, which are those of C, and one for the colon."""
    quoted = name.encode("utf-8", "surrogateescape")
    plain = re.sub(rb"\\([^0-7abfnrtv\\])|(\\.)", lambda escape: escape[1] or escape[2], quoted)
    return plain.decode("unicode_escape").encode("latin-1").decode("utf-8", "surrogateescape")


def _exclusion_line(path: str) -> str:
    """Return the line of a ``tar -X`` file that excludes `path`.

    tar would drop a trailing space, so that becomes ``[ ]``. A control character, which may end a line,
    becomes its class.
    """
    line = re.sub(r" \Z", "[ ]", f"./{escaped(path)}")
    return as_fed(re.sub(r"[\x00-\x1f]", "[[:cntrl:]]", line))


def find_tar(context: EngineContext, where: Place) -> Tar:
    """Detect whether the tar in `where` is GNU tar."""
    answer = capture(context, where, reading_argv(_KIND))
    return Tar(answer.stdout.strip() == b"gnu", answer.algorithm)


def needs_gnu_tar(context: EngineContext, where: Place, folder: str) -> bool:
    """Return whether a directory has sparse files, long names or huge files; True if that is unknown.

    GNU tar stores these in a form that other tars cannot extract.
    """
    answer = capture(context, where, ["sh", "-c", _SPECIAL, "sh", folder])
    return answer.stdout.strip() != b"0"


def check_readable(tar: Tar, where: Place, *, special: bool) -> None:
    """Raise Refused if this tar would damage a `special` archive of GNU tar (sparse files, long names)."""
    if special and not tar.gnu:
        raise Refused(
            f"the files were saved by GNU tar, with sparse files or long names that the tar {located(where)}"
            " cannot extract",
            hint="install GNU tar there (apk add tar), then run this again",
            code="files.other_tar",
        )
