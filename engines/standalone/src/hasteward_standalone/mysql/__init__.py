"""MariaDB and MySQL. Most of the work is in `hasteward_sql.mysql`."""
