"""Determine which tasks are due, and keep the records of clusters and repositories."""
