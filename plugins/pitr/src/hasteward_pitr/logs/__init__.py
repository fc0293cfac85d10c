"""Save the logs of a server in the repository, so that a recovery does not need the server."""
