"""`make test-all`: runs every part of the suite, and records at which commit each has passed."""
