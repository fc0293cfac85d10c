"""Loads the tables of a snapshot, beside the live schemas or into empty schemas."""
