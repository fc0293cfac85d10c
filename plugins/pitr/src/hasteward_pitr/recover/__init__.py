"""Restore a cluster as it was at a past moment."""
