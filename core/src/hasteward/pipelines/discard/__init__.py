"""List and remove the data that restores have kept."""
