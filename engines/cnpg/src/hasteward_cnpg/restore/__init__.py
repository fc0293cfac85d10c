"""Checks the cluster and its related objects, then has `hasteward_sql.postgresql` restore it."""
