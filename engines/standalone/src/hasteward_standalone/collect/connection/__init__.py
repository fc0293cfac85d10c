"""Finds the database server of a run, and logs in to it."""
