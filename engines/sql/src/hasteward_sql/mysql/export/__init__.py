"""Writes a part of a snapshot as SQL."""
