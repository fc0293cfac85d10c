"""Small repository operations that several commands share."""
