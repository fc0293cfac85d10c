"""Scripts for the server's container: POSIX sh around `bao` or `vault`.

The token arrives over standard input, or is read or requested in the pod, and stays in a shell variable. The
CLI gets it through its token file, ``.vault-token`` in the home folder: here a link to file descriptor 9, in
a temporary folder that is removed at the end. So the token is in no argument, no environment variable and no
file. A killed run leaves only that folder, which the next run removes. Its shell may stay a zombie, because a
server that is process 1 reaps none.

The CLI uses the address in the container's environment. It is reported, because it may belong to another
server. Variables that would choose another token, token helper, server or form of answer are unset.
"""

from __future__ import annotations

_PROGRAM = r"""set -f
b=
for p in bao vault; do if command -v "$p" >/dev/null 2>&1; then b=$p; break; fi; done
if [ -z "$b" ]; then echo 'neither bao nor vault is in this container' >&2; exit 127; fi
if [ -z "${BAO_ADDR:-$VAULT_ADDR}" ]; then
  BAO_ADDR=https://127.0.0.1:8200 VAULT_ADDR=https://127.0.0.1:8200; export BAO_ADDR VAULT_ADDR
fi
for v in TOKEN TOKEN_PATH CONFIG_PATH NAMESPACE AGENT_ADDR WRAP_TTL FORMAT; do unset "BAO_$v" "VAULT_$v"; done
say() { s=$1; shift; o=$("$@" 2>&1); r=$?; printf '@@ %s %s\n%s\n' "$s" "$r" "$o"; }
"""

# $1 and following: the token's source, one of: given FD, file PATH, kubernetes ROLE MOUNT
_LOGIN = r"""
if [ "$(command -v printf)" != printf ]; then echo 'printf is not a builtin of this shell' >&2; exit 125; fi
alive() { [ -d "/proc/$1" ] && ! grep -qs '^State:.Z' "/proc/$1/status"; }
d=
for r in /dev/shm "${HOME:-/}" /tmp; do
  set +f
  for o in "$r"/hasteward.[0-9]*; do
    if ! [ -d "$o" ] || alive "${o##*.}"; then continue; fi
    if [ -L "$o/.vault-token" ]; then rm -rf "$o"; else rmdir "$o" 2>/dev/null; fi
  done
  set -f
  if mkdir -m 700 "$r/hasteward.$$" 2>/dev/null; then d=$r/hasteward.$$; break; fi
done
if [ -z "$d" ]; then echo 'this container has no writable folder' >&2; exit 126; fi
left() { rm -rf "$d"; }
trap left EXIT
ln -s /proc/self/fd/9 "$d/.vault-token"
case $1 in
  given) t=$(cat <&"$2") || exit 124; shift 2 ;;
  file) t=$(cat "$2") || exit 124; shift 2 ;;
  kubernetes)
    t=$("$b" write -field=token "auth/$3/login" "role=$2" \
      jwt=@/var/run/secrets/kubernetes.io/serviceaccount/token) || exit 124
    left() { w token revoke -self >/dev/null 2>&1; rm -rf "$d"; }
    shift 3 ;;
esac
w() { { printf '%s' "$t" | HOME=$d "$b" "$@" 9<&0 <&6; } 6<&0; }
"""

#: $1 the data folder. Prints the address in use, the status, the free space, what restores kept there, and
#: the Raft files that were deleted while the server has them open
STATUS = (
    _PROGRAM
    + r"""
printf '@@ address 0\n%s\n' "${BAO_ADDR:-$VAULT_ADDR}"
export BAO_CLIENT_TIMEOUT=15 VAULT_CLIENT_TIMEOUT=15 BAO_MAX_RETRIES=0 VAULT_MAX_RETRIES=0
say status "$b" status -format=json
say disk df -Pk "$1"
kept() { set +f; for k in "$1"/hasteward-kept-*; do if [ -f "$k" ]; then ls -l "$k"; fi; done; }
say kept kept "$1"
deleted() { set +f; ls -l /proc/[0-9]*/fd 2>/dev/null | grep -E '/(vault|raft)\.db \(deleted\)$'; }
say deleted deleted
"""
)

#: $1 the data folder. Prints the listening sockets, the free space, and the names in the folder and in its
#: subfolder `raft`
LIST_FILES = r"""
echo "@@ sockets 0"
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep ' 0A '
echo "@@ disk 0"
df -Pk "$1"
echo "@@ data 0"
ls -A "$1" || exit
echo "@@ raft 0"
if ls -A "$1" | grep -qx raft; then ls -A "$1/raft"; fi
"""

#: checks the folder in which the server unpacks a snapshot before it installs it
TEMPORARY = r"""
t=${TMPDIR:-/tmp}
if ! [ -d "$t" ] || ! [ -w "$t" ]; then echo "$t cannot be written to" >&2; exit 1; fi
echo "@@ disk 0"
exec df -Pk "$t"
"""

#: $1 the data folder. Lists the file of which a snapshot is a copy
STORED = r"""
echo "@@ stored 0"
exec ls -lnL "$1/vault.db"
"""

# The answers about a token hold the token itself, so only its times and errors leave the container.
_LIFETIME = r"""
lifetime() {
  w read -format=json auth/token/lookup-self 2>&1 |
    grep -E '^    "(ttl|creation_ttl|explicit_max_ttl|creation_time|expire_time|renewable)":|^[^ {}]'
}
"""

#: $1 seconds. Renews the token for that long, and reads its lifetime
RENEW = (
    _PROGRAM
    + _LOGIN
    + _LIFETIME
    + r"""
export BAO_CLIENT_TIMEOUT=15 VAULT_CLIENT_TIMEOUT=15 BAO_MAX_RETRIES=0 VAULT_MAX_RETRIES=0
w write auth/token/renew-self "increment=$1" >/dev/null || exit
say token lifetime
"""
)

#: reads the Raft configuration, the autopilot state, the key term and the token's lifetime
RAFT = (
    _PROGRAM
    + _LOGIN
    + _LIFETIME
    + r"""
say peers w read -format=json sys/storage/raft/configuration
say autopilot w read -format=json sys/storage/raft/autopilot/state
say keys w read -format=json sys/key-status
say token lifetime
"""
)

#: reads the token's capabilities on snapshots
CAPABILITIES = (
    _PROGRAM
    + _LOGIN
    + r"""
say snapshot w token capabilities sys/storage/raft/snapshot
"""
)

#: By default the CLI gives a whole snapshot one minute. The stall timeout ends a transfer that hangs.
PATIENT = "export BAO_CLIENT_TIMEOUT=24h VAULT_CLIENT_TIMEOUT=24h\n"

#: writes the snapshot, uncompressed, to standard output (`-` would create a file of that name)
SAVE = (
    _PROGRAM
    + _LOGIN
    + PATIENT
    + r"""
exec 4>&1
s=$( { { w operator raft snapshot save /dev/stdout 3>&- 4>&-; echo $? >&3; } \
  | gzip -dc >&4 3>&- 4>&-; } 3>&1 )
z=$?
exec 4>&-
if [ "$s" != 0 ]; then exit "$s"; fi
exit $z
"""
)

#: $1 the file on the data volume that will hold the live data
KEEP = (
    _PROGRAM
    + _LOGIN
    + PATIENT
    + r"""
umask 077
rm -f "$1.part"
w operator raft snapshot save "$1.part" && mv "$1.part" "$1" && ls -l "$1" && exit 0
s=$?
rm -f "$1.part"
exit $s
"""
)

#: $1 the kept file to delete
FORGET = r"""
exec rm -f "$1"
"""

# shellcheck disable=SC2086  # $1 is one option or none
#: standard input is a snapshot; $1 is ``-force`` or empty
RESTORE = (
    _PROGRAM
    + _LOGIN
    + PATIENT
    + r"""
w operator raft snapshot restore $1 /dev/stdin
"""
)

#: the exit status of a script if the server wrote to the files that it was reading
WRITTEN_MEANWHILE = 75
# Every write changes the beginning of its file, so an unchanged mark proves that nothing was written.
_MARK = r"""
mark() { if [ -f "$1" ]; then head -c 131072 "$1" | cksum; fi; }
written() { echo 'the server wrote to its files during the capture' >&2; exit 75; }
"""

#: $1 the data folder of an idle server. Writes all of it as a tar, for damaged files may have any name.
#: Some tars refuse to write an empty archive, which is two blocks of zeros.
#: $2 is not empty for a sealed server without usable data, which writes to vault.db at each attempt to join.
#: That is every two seconds, and GNU tar exits with 1 if it notices.
CAPTURE = (
    _MARK
    + r"""
cd "$1" && ls -A >/dev/null || exit 1
joining=$2
set --
for f in * .[!.]* ..?*; do
  if [ "$f" != lost+found ] && { [ -e "$f" ] || [ -L "$f" ]; }; then set -- "$@" "$f"; fi
done
if [ $# = 0 ]; then exec head -c 1024 /dev/zero; fi
store=$(mark vault.db) log=$(mark raft/raft.db)
{ complaint=$(tar -cf - -- "$@" 2>&1 >&3); s=$?; } 3>&1
if [ -n "$joining" ] && [ $s = 1 ] && [ "$complaint" = 'tar: vault.db: file changed as we read it' ]; then
  s=0
elif [ -n "$complaint" ]; then
  printf '%s\n' "$complaint" >&2
fi
if [ "$(mark raft/raft.db)" != "$log" ]; then written; fi
if [ "$(mark vault.db)" != "$store" ] && { [ -z "$joining" ] || [ $s != 0 ]; }; then written; fi
exit $s
"""
)

#: $1 the file, $2 the first block of 4096 bytes, $3 how many. Fails if the file is written to meanwhile
BLOCKS = (
    _MARK
    + r"""
before=$(mark "$1")
dd if="$1" bs=4096 skip="$2" count="$3" || exit
if [ "$(mark "$1")" != "$before" ]; then written; fi
"""
)

#: $1 the data folder, $2 a Raft configuration with this server as the only peer, applied when the server
#: is next unsealed. Fails if another peers.json exists.
WRITE_PEERS_JSON = r"""
cd "$1/raft" || exit 1
umask 077
if [ -e peers.json ] && [ "$(cat peers.json)" != "$2" ]; then
  echo 'another raft/peers.json exists already' >&2; exit 73
fi
printf '%s\n' "$2" >peers.json.hasteward && mv peers.json.hasteward peers.json
"""

#: $1 the data folder, $2 the configuration to remove. Prints whether a server has applied it already
REMOVE_PEERS_JSON = r"""
cd "$1/raft" || exit 1
rm -f peers.json.hasteward
if ! [ -e peers.json ]; then echo gone; exit 0; fi
if [ "$(cat peers.json)" = "$2" ]; then rm peers.json && echo removed; exit; fi
echo 'raft/peers.json was not written by this repair' >&2; exit 73
"""

#: $1 the data folder. Ends the server unless it has applied ``raft/peers.json``. The script ends with the
#: container, which the kubelet restarts. A process with other mounts belongs to another container.
#: A server without a majority may hang at TERM, and process 1 ignores KILL, but not QUIT.
STOP_SERVER = r"""
if ! [ -e "$1/raft/peers.json" ]; then exit 0; fi
tab=$(printf '\t')
root=$(head -n 1 /proc/self/mountinfo)
set --
for p in /proc/[0-9]*; do
  if [ "$(head -n 1 "$p/mountinfo" 2>/dev/null)" != "$root" ]; then continue; fi
  case /$(tr '\0' '\t' <"$p/cmdline") in
    *[/"$tab"]bao"$tab"server"$tab"* | *[/"$tab"]vault"$tab"server"$tab"*) set -- "$@" "${p#/proc/}" ;;
  esac
done 2>/dev/null
if [ $# = 0 ]; then echo 'no process in its container is a server' >&2; exit 1; fi
kill -TERM "$@" || exit
sleep 5
kill -KILL "$@" 2>/dev/null
kill -QUIT "$@" 2>/dev/null
exit 0
"""

#: $1 the peer
REMOVE_PEER = (
    _PROGRAM
    + _LOGIN
    + r"""
w operator raft remove-peer "$1"
"""
)
