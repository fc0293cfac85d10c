"""Chooses a member, and has `hasteward_sql.postgresql` dump it."""
