"""The demos of `hasteward lab demo`, which CI runs too."""
