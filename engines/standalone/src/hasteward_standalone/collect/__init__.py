"""Finds databases, and how to connect to them. Changes nothing."""
