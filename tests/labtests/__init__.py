"""A package, so that the package-scoped lab stops after its last test."""
