"""Restores a single table into a live database, and undoes that."""
