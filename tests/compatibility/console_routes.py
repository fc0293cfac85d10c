"""What a program or a bookmark sees of the console. ``python console_routes.py | xz`` records it."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import Any

from hasteward.cli.catalog import installed
from hasteward_console.app import application
from hasteward_console.model.orders import ACTS, READS, Declarations
from hasteward_console.web import pages


def routes() -> dict[str, Any]:
    """The OpenAPI document, and the pages."""
    unused: Any = None  # no request is served
    site: Any = SimpleNamespace(reads=READS, acts=ACTS)
    declarations = Declarations(installed().plugins().commands)
    guard: Any = application(site, declarations, unused, "http://localhost")
    routers: list[Any] = [pages.login(unused), pages.views(unused, unused)]
    routers.append(pages.acts(unused, unused, declarations))
    paths = [f"{min(route.methods)} {route.path}" for router in routers for route in router.routes]
    return {"api": guard.app.openapi(), "pages": paths}


if __name__ == "__main__":
    print(json.dumps(routes(), indent=1))
