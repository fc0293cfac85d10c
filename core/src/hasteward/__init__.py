"""hasteward: triage, repair, backup and restore of database clusters.

Engines and plugins are written with what is here, and tested with `hasteward.testing`:

```python
from hasteward import Capability, EngineInfo, EngineSpec, hookimpl
```

Engines and plugins import from nowhere else in core.
"""

import lazy_loader

from hasteward import deprecated

__version__ = "0.2.2"

# Before any module of ours is imported: with EAGER_IMPORT set, lazy_loader imports them at once.
deprecated.install_finders()

# The public names are listed in __init__.pyi. They are loaded lazily: `hasteward --version` needs none.
_load_public_name, _, _public_names = lazy_loader.attach_stub(__name__, __file__)
__all__ = ["__version__", *_public_names, *deprecated.former_names(__name__)]  # noqa: PLE0604 - all strings


def __getattr__(name: str) -> object:
    if name in _public_names:
        return _load_public_name(name)
    return deprecated.moved_name(__name__, name)
