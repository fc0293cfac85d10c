"""Report the health of a cluster."""
