"""Point-in-time recovery. Each member has a binary log of its own, which continues only its own dumps."""
