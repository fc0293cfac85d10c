"""Turns the dumps of pg_dump and pg_dumpall into backups, by way of a scratch server."""
