"""The hasteward engine for VictoriaMetrics."""
