"""The engine for MariaDB Galera under mariadb-operator."""
