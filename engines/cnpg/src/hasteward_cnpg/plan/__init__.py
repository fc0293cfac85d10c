"""Plans dumps and repairs. Pure."""
