"""Machines without Kubernetes: command prefixes, the secrets in them, and containers."""
