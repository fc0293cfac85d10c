"""Carry out and undo the acts of a repair."""
