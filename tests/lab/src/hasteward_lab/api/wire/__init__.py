"""Wire formats: JSON, YAML, SPDY, and the protobuf messages that stock kubectl sends."""
