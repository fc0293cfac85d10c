"""``python -m hasteward``, which is how the timer starts it."""

import sys

from hasteward.cli.main import main

if __name__ == "__main__":
    sys.exit(main())
