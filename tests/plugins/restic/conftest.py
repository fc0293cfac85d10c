from real_restic import *  # noqa: F403  fixtures
