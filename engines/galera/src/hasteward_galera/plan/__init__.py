"""Plans the steps of a repair. Pure."""
