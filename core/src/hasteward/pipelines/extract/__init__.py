"""Turn the captured files of a member into a dump."""
