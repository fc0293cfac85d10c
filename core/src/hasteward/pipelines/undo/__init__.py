"""Undo an unfinished repair, or the last restore."""
