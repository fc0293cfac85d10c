"""Finds the databases that are declared in Kubernetes or run on this machine."""
