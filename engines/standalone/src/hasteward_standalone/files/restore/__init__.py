"""Restores directories, undoes these restores, and manages the files that they keep."""
