"""Repositories in restic, behind core's port `Repository`."""
