"""All fronts together: each obstacle is told alike everywhere, and ordinary life is no alarm."""
