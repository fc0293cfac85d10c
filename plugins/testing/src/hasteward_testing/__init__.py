"""The test kit: fakes, the toy engine and conformance tests. Import its names from `hasteward.testing`."""
