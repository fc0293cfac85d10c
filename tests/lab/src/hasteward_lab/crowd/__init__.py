"""A scale test: a real `hasteward serve` with thousands of simulated databases whose Jobs end at once."""
