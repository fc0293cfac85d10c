"""Reads the cluster. Changes nothing."""
