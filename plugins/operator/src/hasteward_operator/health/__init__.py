"""Triage the managed clusters, and decide when to repair them."""
