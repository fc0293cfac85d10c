"""Backs up and exports directories."""
