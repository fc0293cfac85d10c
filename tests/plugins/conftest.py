from real_restic import *  # noqa: F403  fixtures
from receivers import *  # noqa: F403  fixtures
from toy_cli import *  # noqa: F403  fixtures
