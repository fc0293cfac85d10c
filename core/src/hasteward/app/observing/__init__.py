"""The observers of a run: loading them, hook programs and notifications."""
