"""Loads a snapshot beside the live schemas, swaps it in by RENAME, and undoes that."""
