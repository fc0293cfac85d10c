"""Put pages, API and guard together."""

from http import HTTPStatus
from importlib.resources import files

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from pydantic import ValidationError
from starlette.exceptions import HTTPException

import hasteward as hw
from hasteward_console.access.guard import STATIC, Guard
from hasteward_console.access.logins import Logins
from hasteward_console.model.orders import Declarations
from hasteward_console.model.problem import Denied, denial
from hasteward_console.sites.base import Site
from hasteward_console.sites.plans import Plans
from hasteward_console.web import api, browse_page, pages
from hasteward_console.web.action_pages import acts
from hasteward_console.web.rendering import page

_MEDIA_TYPES = {"css": "text/css", "js": "text/javascript", "svg": "image/svg+xml"}


def application(site: Site, declarations: Declarations, logins: Logins, public_url: str) -> Guard:
    """Return the console as an ASGI application. The guard wraps FastAPI, so no route can bypass it."""
    app = FastAPI(
        title="hasteward",
        version=hw.__version__,
        description="A change is two calls: `POST /plans/COMMAND` plans it, and `POST /runs` confirms it.",
        openapi_url=f"{api.PREFIX}/openapi.json",
        # these two load scripts from another host
        docs_url=None,
        redoc_url=None,
        redirect_slashes=False,
        # it would record the bodies of requests, and so tokens
        telemetry={"tracing": False, "metrics": False, "logs": False, "auto_configure": False},
    )
    plans = Plans(site)
    app.include_router(api.router(site, plans, declarations))
    app.include_router(pages.login(logins))
    app.include_router(pages.views(site, plans))
    app.include_router(acts(site, plans, declarations))
    app.include_router(browse_page.router(site, declarations))
    for name in STATIC:
        _add_static_file(app, name)
    for kind in (
        Denied,
        hw.HastewardError,
        HTTPException,
        RequestValidationError,
        ValidationError,
        Exception,
    ):
        app.add_exception_handler(kind, _handle_exception)
    return Guard(app, logins, public_url, _denial_response)


def _add_static_file(app: FastAPI, name: str) -> None:
    content = (files("hasteward_console") / "static" / name).read_bytes()

    @app.get(f"/static/{name}", include_in_schema=False)
    async def file() -> Response:
        extension = name.split(".")[1]
        return Response(
            content, headers={"Cache-Control": "max-age=3600"}, media_type=_MEDIA_TYPES[extension]
        )


async def _handle_exception(request: Request, error: Exception) -> Response:
    """Turn an exception of a route into an error response. An unexpected one reveals no details."""
    match error:
        case Denied() | hw.HastewardError() | RequestValidationError() | ValidationError():
            return _denial_response(request, denial(error))
        case HTTPException():
            status = HTTPStatus(error.status_code)
            response = _denial_response(
                request, Denied(status, f"http.{status.value}", status.phrase.lower())
            )
            response.headers.update(error.headers or {})
            return response
        case _:
            hint = "the console has printed the cause; please report it"
            return _denial_response(
                request, Denied(HTTPStatus.INTERNAL_SERVER_ERROR, "internal", "internal error", hint)
            )


def _denial_response(request: Request, denied: Denied) -> Response:
    """Return the response to a denied request: JSON for the API, else the login page or an error page."""
    path = request.scope["path"]
    query = request.scope["query_string"].decode(errors="replace")
    if path.startswith("/api/"):
        response = api.as_json(api.Failure(denied.problem), denied.status)
    elif denied.status is HTTPStatus.UNAUTHORIZED:
        target = f"{path}?{query}".removesuffix("?") if request.method == "GET" else "/"
        response = page(request, "login", denied.status, target=target, wrong=False)
    else:
        response = page(request, "refusal", denied.status, problem=denied.problem, code=denied.status)
    if denied.status is HTTPStatus.UNAUTHORIZED:
        response.headers["WWW-Authenticate"] = "Bearer"
    if denied.status is HTTPStatus.TOO_MANY_REQUESTS:
        response.headers["Retry-After"] = "5"
    return response
