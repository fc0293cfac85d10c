"""The features of hasteward, one folder each."""
