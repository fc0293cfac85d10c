"""Shell functions that start a scratch server with no more programs than a database's image has."""

from __future__ import annotations

#: Defines functions for a script that starts a scratch server. ``without_network`` prints the prefix that
#: takes the network from a command, or nothing where that is not allowed. ``run_apart COMMAND... &`` runs
#: the server behind it, in a process group of its own, so that it outlasts the script. ``$!`` lives as long
#: as the server, but need not be its process id. Once the server has died, ``explain_exit STATUS LOG
#: PATTERN`` prints the first errors of its log, or else the log's end, and exits with 1.
SERVER_FUNCTIONS = r"""
without_network() {
  for n in "unshare --net" "unshare --map-current-user --net" ""; do $n true 2>/dev/null && break; done
  echo "$n"
}
run_apart() {
  n=$(without_network)
  if command -v setsid >/dev/null; then exec $n setsid "$@"; fi
  # Some images lack setsid. Job control gives a new group too, but only bash has it without a terminal.
  if command -v bash >/dev/null; then exec $n bash -c 'set -m; "$@" & set +m; wait $!' bash "$@"; fi
  exec $n "$@"
}
explain_exit() {
  { grep -E "$3" "$2" | head -n 3 | grep . || tail -n 3 "$2"; echo "(exit status $1)"; } >&2
  exit 1
}
"""
