"""Raises AUTO_INCREMENT values and sequences, so that no number is given out twice."""
