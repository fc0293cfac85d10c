"""Checks, locks and cleans up the destination server, for restores, undos and discards."""
