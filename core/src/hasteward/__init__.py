"""hasteward: triage, repair, backup and restore of database clusters.

Engines and plugins are written with what is here, and tested with `hasteward.testing`:

```python
from hasteward import Capability, EngineInfo, EngineSpec, hookimpl
```

Engines and plugins import from nowhere else in core. The first five sections have the 50 names that an
engine needs; the others are for optional hooks and for other plugins.
"""

from hasteward.facade import Facade as _Facade

__version__ = "0.2.4"

# The public names are listed in __init__.pyi. They are loaded lazily: `hasteward --version` needs none.
_facade = _Facade(__name__, __file__)
__getattr__ = _facade.load
__all__ = ["__version__", *_facade.names()]  # noqa: PLE0604 - all strings
