"""Reads live directories and their backups."""
