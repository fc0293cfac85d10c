"""Decides what a restore of files, or its undo, replaces. Pure."""
