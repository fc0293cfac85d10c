"""Reads, locks and changes the destination server, for restores, undos and discards."""
