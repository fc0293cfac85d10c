"""Scheduling, shared by the operator and by hosts.

This package decides what is due, what may start, what is retried, and whether it was done in time.
"""
