"""Loads whole databases beside the live databases."""
