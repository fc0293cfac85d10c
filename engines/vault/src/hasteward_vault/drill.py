"""The scratch server of ``hasteward verify`` for Vault and OpenBao, in an isolated pod.

It restores the Raft snapshot and is stopped. The entries in its database file are then compared with those in
the snapshot; they are encrypted, so this needs no key. If the unseal keys are given, the server is started
again and unsealed, which proves that the data can be decrypted.
"""

from __future__ import annotations

import tempfile
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Final

from hasteward import (
    PODS,
    Algorithm,
    ClusterRef,
    DrillOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    InvalidInput,
    Inventory,
    Manifest,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    ScratchLocation,
    ScratchServer,
    ServerKind,
    capture,
    download,
    helper_like,
    in_a_pod,
    read_small,
    text_of,
    upload,
)
from hasteward_vault.collect.triage import read_set
from hasteward_vault.facts import bolt
from hasteward_vault.facts.entries import RaftInventory, encoded
from hasteward_vault.facts.shell import PATIENT
from hasteward_vault.restore.run import snapshot_stream

#: $1 is the server's folder. `up` waits until ``status`` exits with its argument: 0 unsealed, 2 sealed.
_TOOLS = r"""
d=$1; shift; umask 077
for b in bao vault; do if command -v "$b" >/dev/null; then break; fi; done
BAO_ADDR=http://127.0.0.1:8200 VAULT_ADDR=http://127.0.0.1:8200; export BAO_ADDR VAULT_ADDR
say() { grep -iE 'error|refused' "$d/log" | tail -n 3 >&2; exit 1; }
up() {
  i=0; until "$b" status >/dev/null 2>&1; [ $? = "$1" ]; do
    i=$((i + 1)); [ "$i" -lt 300 ] || say
    sleep 0.2
  done
}
serve() { setsid "$b" server -config="$d/server.hcl" >>"$d/log" 2>&1 </dev/null & echo $! >"$d/pid"; up 2; }
"""
_START = (
    _TOOLS
    + r"""
mkdir "$d/data" && cat >"$d/server.hcl" <<END || exit 1
disable_mlock = true
listener "tcp" {
  address = "127.0.0.1:8200"
  tls_disable = true
  http_read_timeout = "24h"
  max_request_duration = "24h"
}
storage "raft" {
  path = "$d/data"
  node_id = "drill"
}
api_addr = "http://127.0.0.1:8200"
cluster_addr = "http://127.0.0.1:8201"
END
serve
"$b" operator init -key-shares=1 -key-threshold=1 >"$d/init" || exit 1
sed -n 's/^Unseal Key 1: //p' "$d/init" | "$b" write sys/unseal key=- >/dev/null && up 0
"""
)
_RESTORE = (
    _TOOLS
    + PATIENT
    + r"""
BAO_TOKEN=$(sed -n 's/^Initial Root Token: //p' "$d/init") VAULT_TOKEN=$BAO_TOKEN
export BAO_TOKEN VAULT_TOKEN
i=0; until "$b" status 2>/dev/null | grep -q '^HA Mode *active'; do
  i=$((i + 1)); [ "$i" -lt 300 ] || say
  sleep 0.2
done
"$b" operator raft snapshot restore -force /dev/stdin && up 2
"""
)
_STOP = (
    _TOOLS
    + r"""
read -r p <"$d/pid" && kill "$p"
while kill -0 "$p" 2>/dev/null && ! grep -q '^State:.Z' "/proc/$p/status" 2>/dev/null; do sleep 0.2; done
"""
)
#: reads the unseal keys from standard input, one per line
_UNSEAL = (
    _TOOLS
    + r"""
serve
while read -r k; do printf %s "$k" | "$b" write sys/unseal key=- >/dev/null || exit 5; done
i=0; until "$b" status >/dev/null 2>&1; do i=$((i + 1)); [ "$i" -lt 50 ] || exit 5; sleep 0.2; done
"""
)
#: exit status of the script above if the server is still sealed
_STILL_SEALED = 5


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Return a context manager that runs a scratch server in a pod with the members' image."""
    if options.programs:
        raise InvalidInput(
            "a backup of Vault or OpenBao can be verified only in a pod",
            hint="--scratch-namespace NAME",
            code="option.ignored",
        )
    stateful_set = read_set(context, cluster)
    member_names = {f"{stateful_set.name}-{number}" for number in range(stateful_set.replicas)}
    all_pods = context.kubernetes.list(PODS, cluster.namespace)
    pods = [pod for pod in all_pods if pod["metadata"]["name"] in member_names]
    model_pod = pods[0] if pods else None
    helper = helper_like(model_pod, stateful_set.container, options)
    return in_a_pod(VAULT, context, cluster, manifest, options, helper=helper, pods=pods)


@dataclass(frozen=True, slots=True)
class VaultScratch:
    """Implements `hasteward.ScratchServer`. `keys` are the unseal keys from the time of the snapshot."""

    context: EngineContext
    quarters: ScratchLocation
    keys: tuple[str, ...]

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Restore the snapshot. The server checks the checksums in the archive before it uses the data."""
        argv = ["sh", "-c", _RESTORE, "sh", self.quarters.folder]
        what = "restoring the snapshot"
        upload(
            self.context,
            self.quarters.place,
            argv,
            snapshot_stream(source),
            what=what,
            algorithm=Algorithm.SHA256,
        )
        return RestoreOutcome(("all entries",))

    def dump(self, sink: DumpSink) -> DumpProof | None:
        """Stop the server and write the entries of its database file to `sink`.

        If there are unseal keys, the server is then started again and unsealed, which proves that the data
        can be decrypted. Without keys there is no such proof, and None is returned.
        """
        self.run(_STOP)
        argv = ["cat", f"{self.quarters.folder}/data/vault.db"]
        with tempfile.TemporaryFile() as file:
            what = "reading the scratch server's data"

            def keep(data: bytes | memoryview) -> None:
                file.write(data)

            download(self.context, self.quarters.place, argv, keep, what=what, algorithm=Algorithm.SHA256)
            getattr(sink, "begin")("entries", "")  # noqa: B009  the sink of a drill has it
            for key, value in _read_entries(file):
                sink.write(encoded(key, value))
        if not self.keys:
            return None
        self.run(_UNSEAL, feed="\n".join(self.keys))
        return DumpProof("", "", ())

    def inventory(self) -> Inventory:
        """Return an inventory that reads both the snapshot's archive and the entries that `dump` writes."""
        return RaftInventory()

    def run(self, script: str, feed: str = "") -> None:
        """Run a script in the pod. Raises RunFailed with the server's message."""
        argv = ["env", "LC_ALL=C", "sh", "-c", script, "sh", self.quarters.folder]
        answer = capture(self.context, self.quarters.place, argv, feed=feed)
        if answer.exit_status == _STILL_SEALED:
            raise RunFailed(
                "the unseal keys do not unseal the restored snapshot",
                hint="--unseal-keys FILE   # the keys from the time of the snapshot, up to the threshold",
                code="scratch.sealed",
            )
        if answer.exit_status != 0:
            message = " ".join(answer.stderr.split()) or "no message"
            raise RunFailed(f"the scratch server failed: {message}", code="scratch.start")


def _read_entries(file: IO[bytes]) -> list[tuple[bytes, bytes]]:
    """Return the key and value of each entry in a Raft database file (``vault.db``)."""

    def blocks(first: int, count: int) -> bytes:
        """Read `count` blocks of the file from block number `first` on, for the BoltDB parser."""
        file.seek(first * bolt.BLOCK)
        return file.read(count * bolt.BLOCK)

    _, root = bolt.root(blocks)
    return list(root.bucket(b"data").items())


def start(
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    options: DrillOptions,
    quarters: ScratchLocation,
) -> VaultScratch:
    """Start an empty server and initialise it. The restore replaces its data, including its own key."""
    del cluster, manifest, options
    server = VaultScratch(context, quarters, _read_unseal_keys(str(context.options.get("unseal_keys") or "")))
    server.run(_START)
    return server


def _read_unseal_keys(path: str) -> tuple[str, ...]:
    """Return the unseal keys in the file at `path`, or no keys if `path` is empty."""
    if not path:
        return ()
    try:
        return tuple(text_of(read_small(Path(path).expanduser())).split())
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        raise InvalidInput(
            f"{path} cannot be read: {why}", hint="check the file's path and permissions", code="secret.file"
        ) from None


VAULT: Final = ServerKind(
    title=lambda manifest: f"Vault or OpenBao {manifest.server_version}",
    databases="",
    programs=lambda _manifest: "",
    start=start,
    port=8200,
    empty_size=128 * 1024**2,
)
