"""Restore a proven snapshot into a cluster."""
