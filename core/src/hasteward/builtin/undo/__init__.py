"""The feature undo."""
