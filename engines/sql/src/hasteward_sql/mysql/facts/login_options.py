"""Takes the options for login, address and TLS out of a user's option files. Pure.

Other options there change what a client prints, dumps or executes, and not all of them can be cancelled on
the command line. So our clients never read those files. They get the allowed lines, unchanged, as their only
option file, through a pipe. The clients still interpret groups, quotes and precedence themselves.

MySQL's programs also read ``~/.mylogin.cnf`` in any case. It can hold nothing but a login and an address.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final

from hasteward import Refused

#: The beginnings of the allowed options, as shell patterns, in which "?" stands for "-" or "_". MariaDB
#: accepts an abbreviation such as "pass", so the common ones are as short as they can be.
_ADDRESS = ("ho", "po", "soc", "prot", "bind", "dns?srv", "network?namespace")
_LOGIN = (
    "pas",
    "default?a",
    "plugin",
    "cleartext",
    "secure?auth",
    "server?public",
    "get?server",
    "authentication",
    "oci",
)
_TLS = ("ssl", "tls")
#: Compression changes no content, and a server can demand it.
_TRANSPORT = ("compres", "zstd")
_ALLOWED = tuple(f"{beginning}*" for beginning in (*_ADDRESS, *_LOGIN, *_TLS, *_TRANSPORT))
#: Behind a wrapper, the programs read the files themselves. These options are then tolerated too: we give
#: them on the command line, they are the default, or they concern only a terminal or a buffer.
_HARMLESS = (
    "user",
    "default?character?set",
    "max?allowed?packet",
    "net?buffer?length",
    "connect?timeout",
    # the dump program
    "opt",
    "quick",
    "quote?names",
    "extended?insert",
    "create?options",
    "single?transaction",
    "column?statistics",
    "set?gtid?purged",
    "no?tablespaces",
    "*lock?tables",
    "*add?locks",
    "*dump?date",
    # the client
    "prompt",
    "*auto?rehash",
    "*pager",
    "no?beep",
    "histignore",
    "syslog",
    "sigint?ignore",
    "*reconnect",
    "*progress?reports",
    "*local?infile",
    "*column?names",
    "line?numbers",
    "unbuffered",
    "comments",
    "select?limit",
    "max?join?size",
)
#: Switches that are off by default, and that the command line can turn off again behind a wrapper.
_CLIENT_SWITCHES = (
    "safe-updates",
    "i-am-a-dummy",
    "show-warnings",
    "auto-vertical-output",
    "vertical",
    "table",
    "html",
    "xml",
    "raw",
    "binary-as-hex",
    "column-type-info",
    "named-commands",
    "ignore-spaces",
    "force",
)
_DUMPER_SWITCHES = (
    "routines",
    "events",
    "triggers",
    "hex-blob",
    "complete-insert",
    "add-drop-table",
    "add-drop-database",
    "force",
)
#: the groups that only one of the two programs reads, with any suffix
_DUMPER_GROUP = re.compile(r"\s*(?:mysqldump|mariadb-dump)", re.IGNORECASE)
_CLIENT_GROUP = re.compile(r"\s*(?:mysql(?!dump)|mariadb-client)", re.IGNORECASE)

# shellcheck disable=SC2018,SC2019,SC2086  # names are ASCII, and `echo $1` trims the name of a group
# shellcheck disable=SC2088,SC2094  # the tilde is a pattern, and no file is written
#: Defines the shell function ``login_options CLIENT``, which prints the allowed options of the files and
#: groups that the client's --help lists, and of the dump program's groups. Each option takes three lines:
#:
#:     #/root/.my.cnf
#:     [client]
#:     password="secret"
#:
#: It fails with the client's own message if a file is malformed. The help is printed with --no-defaults,
#: unless a wrapper prevents that, because the client would act on an option such as "tee" first. Like the
#: clients, the function ignores a file that everybody can write, and includes beyond ten levels. A password
#: without a value is left out, because the client would prompt for it. MariaDB ignores the case of a name.
#: MariaDB's ``?includedir`` is ``!includedir`` without an error for unreadable files.
#: A last comment names MySQL's login file, if there is one.
#: ``option_lines FILE LEVELS`` keeps the current group in $3, which recursion does not overwrite.
_FUNCTIONS = r"""option_lines() {{
  case $1 in '~/'*) set -- ~/"${{1#??}}" "$2" ;; esac
  [ -f "$1" ] && [ -r "$1" ] && [ ${{#2}} -le 10 ] || return 0
  while read -r l || [ -n "$l" ]; do
    case $l in '#'*) continue ;; esac
    n=$l
    case ${{l%%=*}} in *[A-Z]*) n=$(printf %s "$l" | tr A-Z a-z) ;; esac
    n=${{n#loose?}}
    case $n in pas*=*) ;; pas*) continue ;; esac
    n=${{n#skip?}}; n=${{n#disable?}}
    case ${{n#enable?}} in
      \[*) l=${{l#?}}; set -- "$1" "$2" "${{l%%]*}}"; continue ;;
      [?!]include*) ;;
      {wanted}) is_read "$3" || continue ;;
      *) continue ;;
    esac
    [ "$safe" = "$1" ] || case $(ls -lLd "$1") in ????????w*) return 0 ;; *) safe=$1 ;; esac
    p=${{l#*[[:space:]]}}; p=${{p#"${{p%%[![:space:]]*}}"}}; p=${{p%"${{p##*[![:space:]]}}"}}
    case $l in
      ?includedir*) for f in "$p"/.*.cnf "$p"/*.cnf; do option_lines "$f" ".$2"; done ;;
      '!'*) option_lines "$p" ".$2" ;;
      *) printf '#%s\n[%s]\n%s\n' "$1" "$3" "$l" ;;
    esac
  done <"$1"
}}
is_read() {{ case $groups in *" $1 "*) ;; *) echo "$groups" | grep -iqF " $(echo $1) " ;; esac; }}
listed() {{ "$@" --help </dev/null 2>&1 | grep -A2 '^Default options'; }}
login_options() (
  set +eu; LC_ALL=C safe= s=${{MARIADB_GROUP_SUFFIX-$MYSQL_GROUP_SUFFIX}}
  {check}
  h=$(listed "$1" --no-defaults)
  [ -n "$h" ] || h=$(listed "$1")
  [ -n "$h" ] || {{ echo "$1 lists no option files" >&2; exit 1; }}
  h=${{h#*:?}} groups="${{h##*:}} mysqldump mariadb-dump mysqldump$s mariadb-dump$s "
  while case $h in *.cnf*) ;; *) false ;; esac; do
    f=${{h%%.cnf*}}.cnf h=${{h#*.cnf}}
    option_lines "${{f# }}"
  done
  [ ! -f ~/.mylogin.cnf ] || printf '#%s\n' ~/.mylogin.cnf
)
"""
#: In a pod, a script is sent in a URL, whose length is limited.
_UNINDENTED = re.sub("(?m)^ +", "", _FUNCTIONS)
#: Defines the shell function ``login_options CLIENT``, which prints a user's options for the login.
LOGIN_OPTIONS: Final = _UNINDENTED.format(
    wanted="|".join(_ALLOWED), check='"$1" --print-defaults </dev/null >/dev/null || exit'
)
#: The same function for programs behind a wrapper, which prints all options; see `behind_wrapper`.
ALL_OPTIONS: Final = _UNINDENTED.format(wanted="[a-z]*", check="")

_OPTION = re.compile(
    r"^#(?P<file>.*)\n\[(?P<group>.*)\]\n(?:loose[-_])?(?P<name>[\w-]+).*\n?", re.MULTILINE | re.IGNORECASE
)
_SWITCH = re.compile(r"^(?:skip|disable|enable)[-_]")
_LOGIN_FILE = re.compile(r"^#(.*/\.mylogin\.cnf)$", re.MULTILINE)
_NOT_LOOSE = re.compile(r"^(?!loose[-_])(?=[a-z])", re.MULTILINE | re.IGNORECASE)
#: a client quotes an option that it does not know, such as MariaDB's "pass" in MySQL, with its value
_QUOTED_PASSWORD = re.compile(r"(unknown variable '(?:loose[-_])?pas\w*=).*", re.IGNORECASE)
#: The programs accept our option file only as their first option, and sudo closes its descriptor.
_BEHIND_WRAPPER = re.compile(
    r"unknown (?:option '--(?:no|print)-defaults|variable 'defaults-file)|required defaults file: /dev/fd/"
)
_BAD_OPTION = re.compile(
    r"[Uu]nknown (?:option|variable|suffix)|ambiguous option|requires an argument|while setting value"
    r"|Incorrect (?:unsigned )?integer value"
)
_NO_CONNECTION = re.compile(
    r"ERROR (?:1045|1698|3159|20(?!06|13)\d\d) |when trying to connect|Failed on connect|SSL (?:error|conn)"
)


@dataclass(frozen=True, slots=True, repr=False)
class LoginOptions:
    """What `LOGIN_OPTIONS` has printed: the `text` of an option file, which may hold passwords.

    With `has_wrapper`, the client and the dump program cannot be given that file, and read the user's own.
    `client_resets` and `dumper_resets` are then the options that undo what else those files set.
    """

    text: str = ""
    has_wrapper: bool = False
    client_resets: tuple[str, ...] = ()
    dumper_resets: tuple[str, ...] = ()

    @classmethod
    def behind_wrapper(cls, all_options: str) -> LoginOptions:
        """Return the login in what `ALL_OPTIONS` has printed. Raise Refused if others could do harm."""
        client_resets, dumper_resets = [], []
        for option in _OPTION.finditer(all_options):
            name = option["name"].lower().replace("_", "-")
            switch = _SWITCH.sub("", name)
            is_for_client = bool(_CLIENT_GROUP.match(option["group"]))
            if _is_allowed(option) or any(fnmatchcase(name, pattern) for pattern in _HARMLESS):
                continue
            if is_for_client and name == "database":
                client_resets.append("--database=information_schema")  # MySQL's client accepts no empty name
            elif is_for_client and switch in _CLIENT_SWITCHES:
                client_resets.append(f"--loose-skip-{switch}")
            elif _DUMPER_GROUP.match(option["group"]) and switch in _DUMPER_SWITCHES:
                dumper_resets.append(f"--skip-{switch}")
            else:
                raise Refused(
                    f"{option['file']} sets {option['name']}, which could change what is read or written,"
                    " and a wrapper around the client programs makes them read that file",
                    hint="put the real programs first on the PATH, or remove that option",
                    code="sql.wrapper",
                )
        login = _OPTION.sub(lambda option: option[0] if _is_allowed(option) else "", all_options)
        return cls(
            login, has_wrapper=True, client_resets=tuple(client_resets), dumper_resets=tuple(dumper_resets)
        )

    @property
    def loose_text(self) -> str:
        """The same options for a program that may not know them all, and is to ignore those."""
        return _NOT_LOOSE.sub("loose-", self.text)

    def hint(self, said: str, overridden: Collection[str]) -> str:
        """Return which files set which options, if these may have caused the error that a program has `said`.

        The `overridden` options are given on the command line, so they matter only if they are invalid.
        """
        if shows_wrapper(said):
            return (
                "a wrapper around the client programs keeps the password from them: put the real programs"
                " first on the PATH, or the password into an option file"
            )
        if _BAD_OPTION.search(said):
            sources = self._sources(without=())
        elif _NO_CONNECTION.search(said):
            sources = self._sources(without=overridden)
        else:
            return ""
        return f"check the option files: {'; '.join(sources)}" if sources else ""

    def _sources(self, *, without: Collection[str]) -> list[str]:
        names_by_file: dict[str, set[str]] = {}
        for option in _OPTION.finditer(self.text):
            name = option["name"].lower()
            if name not in without:
                only_for = f" (only for [{option['group']}])" if "dump" in option["group"] else ""
                names_by_file.setdefault(option["file"], set()).add(name + only_for)
        sources = [f"{file} sets {', '.join(sorted(names))}" for file, names in names_by_file.items()]
        if login_file := _LOGIN_FILE.search(self.text):
            sources.append(f"MySQL's programs also read {login_file[1]}")
        return sources


def _is_allowed(option: re.Match[str]) -> bool:
    name = _SWITCH.sub("", option["name"].lower())
    return any(fnmatchcase(name, pattern) for pattern in _ALLOWED)


def shows_wrapper(said: str) -> bool:
    """Return whether a program has not got our option file, because of a wrapper around it."""
    return bool(_BEHIND_WRAPPER.search(said))


def without_passwords(said: str) -> str:
    """Return a client's message without a password from an option file."""
    return _QUOTED_PASSWORD.sub(r"\1***'", said)
