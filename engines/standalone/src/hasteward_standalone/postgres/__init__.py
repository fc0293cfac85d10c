"""PostgreSQL. Most of the work is in `hasteward_sql.postgresql`."""
