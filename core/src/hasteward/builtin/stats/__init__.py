"""The feature stats."""
