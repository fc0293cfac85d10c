"""A Galera cluster of real MariaDB servers, and an emulation of mariadb-operator's visible behaviour."""
