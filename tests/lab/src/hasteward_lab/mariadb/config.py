"""The configuration files of a member, as the operator and the init container write them."""

from __future__ import annotations

from typing import Any

from hasteward_lab.mariadb import tls
from hasteward_lab.mariadb.names import Names

Object = dict[str, Any]

# With a shorter timeout, members on a busy machine suspect each other of being dead.
_MIN_SUSPECT_TIMEOUT = 2.0
LIBRARY = "/usr/lib/galera/libgalera_smm.so"
#: The image's my.cnf, which includes the mounted configuration directories.
BASE_CNF = "[client-server]\n!includedir /etc/mysql/conf.d/\n!includedir /etc/mysql/mariadb.conf.d/\n"
DEFAULT_CNF = "[mariadb]\nskip-name-resolve\ntemp-pool\nignore_db_dirs = 'lost+found'\n"
#: Tuned for low memory use and speed, not durability.
MY_CNF = """[mariadb]
innodb_buffer_pool_size=24M
innodb_log_file_size=8M
innodb_log_buffer_size=2M
innodb_flush_log_at_trx_commit=2
innodb_buffer_pool_dump_at_shutdown=OFF
innodb_buffer_pool_load_at_startup=OFF
aria_pagecache_buffer_size=4M
key_buffer_size=1M
performance_schema=OFF
max_connections=60
"""


def provider_options(scale: float) -> dict[str, str]:
    """Return the lab's `providerOptions`: a small gcache, and timeouts scaled by `time_scale`."""
    period = max(5.0 * scale, _MIN_SUSPECT_TIMEOUT)
    return {
        "gcache.size": "16M",
        "gcache.page_size": "16M",
        "evs.keepalive_period": _iso_duration(period / 5),
        "evs.inactive_check_period": _iso_duration(period / 5),
        "evs.suspect_timeout": _iso_duration(period),
        "evs.inactive_timeout": _iso_duration(period * 3),
        "evs.install_timeout": _iso_duration(period * 3),
    }


def _iso_duration(value: float) -> str:
    return f"PT{value:.2f}S"


def galera_cnf(mariadb: Object, names: Names, pod: str, address: str, password: str) -> str:
    """Render a member's 0-galera.cnf. `address` is the pod's IP address, and `password` is root's."""
    spec = mariadb["spec"]
    galera = spec["galera"]
    hosts = ",".join(names.host(member) for member in names.pods(int(spec["replicas"])))
    uses_tls = bool(spec.get("tls", {}).get("enabled"))
    operator_options = {"gmcast.listen_addr": "tcp://0.0.0.0:4567", "ist.recv_addr": f"{address}:4568"}
    if uses_tls:
        operator_options |= tls.PROVIDER | {"socket.dynamic": str(not spec["tls"].get("required")).lower()}
    options = {**operator_options, **galera.get("providerOptions", {})}
    joined = "; ".join(f"{key}={options[key]}" for key in sorted(options))
    settings = {
        "bind_address": "*",
        "default_storage_engine": "InnoDB",
        "binlog_format": "row",
        "innodb_autoinc_lock_mode": "2",
        "wsrep_on": "ON",
        "wsrep_cluster_address": f'"gcomm://{hosts}"',
        "wsrep_cluster_name": "mariadb-operator",
        "wsrep_slave_threads": str(galera.get("replicaThreads", 1)),
        "wsrep_node_address": address,
        "wsrep_node_name": pod,
        "wsrep_provider": galera.get("galeraLibPath", LIBRARY),
        "wsrep_provider_options": f'"{joined}"',
        "wsrep_sst_method": galera["sst"],
        "wsrep_sst_receive_address": f"{address}:4444",
    }
    if galera["sst"] in {"mariabackup", "mysqldump"}:
        settings["wsrep_sst_auth"] = f'"root:{password}"'
    text = "[mariadb]\n" + "".join(f"{key}={value}\n" for key, value in settings.items())
    if uses_tls and spec["tls"].get("galeraSSTEnabled"):
        text += tls.SST
    return text


#: The image's entry point: initializes an empty data directory and creates the root accounts.
ENTRYPOINT = r"""
set -eu
case "${1:-}" in
  '' | -*) set -- mariadbd "$@" ;;
  mariadbd | mysqld) ;;
  *) exec "$@" ;;
esac
if [ ! -d /var/lib/mysql/mysql ]; then
  quoted() { printf %s "$1" | sed "s/[\\\\']/\\\\&/g"; }
  word=$(quoted "$MARIADB_ROOT_PASSWORD")
  check=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  {
    echo "FLUSH PRIVILEGES;"
    echo "DROP USER IF EXISTS root@'127.0.0.1', root@'::1';"
    echo "DELETE FROM mysql.global_priv WHERE User = 'root' AND Host NOT IN ('localhost', '%');"
    echo "FLUSH PRIVILEGES;"
    echo "ALTER USER root@localhost IDENTIFIED BY '$word';"
    echo "CREATE USER root@'${MARIADB_ROOT_HOST:-%}' IDENTIFIED BY '$word';"
    echo "GRANT ALL ON *.* TO root@'${MARIADB_ROOT_HOST:-%}' WITH GRANT OPTION;"
    for host in 127.0.0.1 ::1 localhost; do
      echo "CREATE USER IF NOT EXISTS healthcheck@'$host' IDENTIFIED BY '$check';"
    done
  } >/tmp/first.sql
  mariadb-install-db --no-defaults --datadir=/var/lib/mysql --skip-test-db --cross-bootstrap \
    --auth-root-authentication-method=normal --extra-file=/tmp/first.sql \
    --innodb-log-file-size=8M --innodb-buffer-pool-size=24M --innodb-flush-log-at-trx-commit=0 \
    >/tmp/init.log 2>&1 || { cat /tmp/init.log >&2; exit 1; }
  (umask 077; printf '[mariadb-client]\nuser=healthcheck\npassword=%s\nprotocol=tcp\n' "$check" \
    >/var/lib/mysql/.my-healthcheck.cnf)
  rm -f /tmp/first.sql
fi
exec "$@"
"""
