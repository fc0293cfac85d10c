"""Builds the SQL scripts and psql commands of a restore."""
