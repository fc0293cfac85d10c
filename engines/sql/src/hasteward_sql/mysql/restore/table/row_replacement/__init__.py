"""Replaces the rows of a table that still exists, for ``restore --replace-table`` and its undo.

A RENAME would take the foreign keys of other tables along. So the table stays, and one transaction copies its
rows into a kept schema, deletes them without cascades, and inserts the other rows. Triggers cannot be
disabled: they are dropped for that time, behind a barrier that rejects the application's writes.

`live_table` reads the catalog, `checks` refuses, `statements` writes the script, and `run` runs it.
`journal` ends the work, also that of a killed run.
"""
