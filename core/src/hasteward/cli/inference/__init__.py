"""Infer the settings that were not typed: from tables, from Kubernetes and from snapshots."""
