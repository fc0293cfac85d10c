"""Kubernetes objects that runs use: the Lease, helper pods, quotas and the clusters' own objects."""
