"""Entry points for common database images, which initialize the data directory at first start."""

from __future__ import annotations

# Like the official image: data in /var/lib/mysql, the default socket, root's password from the environment.
# A container's `args` are `mariadbd` and its options.
# Tuned for small size and speed, not durability.
_MARIADB = r"""
set -e
mkdir -p /var/lib/mysql /run/mysqld
who=$(id -un)
first=
if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db --no-defaults --user="$who" --datadir=/var/lib/mysql --skip-test-db \
    --auth-root-authentication-method=normal >/dev/null
  word=$(printf %s "$MARIADB_ROOT_PASSWORD" | sed "s/[\\\\']/\\\\&/g")
  printf "ALTER USER root@localhost IDENTIFIED BY '%s';\n" "$word" >/tmp/first.sql
  first=--init-file=/tmp/first.sql
fi
exec mariadbd --no-defaults --user="$who" --datadir=/var/lib/mysql --socket=/run/mysqld/mysqld.sock \
  --innodb-buffer-pool-size=32M --innodb-log-file-size=8M --innodb-flush-log-at-trx-commit=0 \
  --performance-schema=OFF $first "$@"
"""

#: entry points by image name
COMMANDS = {"mariadb": ("sh", "-c", _MARIADB)}
