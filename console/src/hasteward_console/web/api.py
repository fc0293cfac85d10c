"""The HTTP API. Its requests and its schemas come from the declarations of the commands."""

import dataclasses
import functools
import json
from collections.abc import AsyncIterator, Callable
from datetime import datetime
from http import HTTPStatus
from typing import Annotated, Any, Union

from fastapi import APIRouter, Header, Path, Query, Request, Response, Security
from fastapi.responses import StreamingResponse
from fastapi.security import HTTPBearer
from pydantic import BaseModel, ConfigDict, Field, create_model
from pydantic.alias_generators import to_camel
from starlette.types import Receive, Scope, Send

import hasteward as hw
from hasteward_console.model.orders import Declarations
from hasteward_console.model.overview import Overview
from hasteward_console.model.problem import Denied, Problem, busy, refused
from hasteward_console.sites.backup_contents import Contents
from hasteward_console.sites.base import Site
from hasteward_console.sites.plans import MAX_STREAMS, Plan, Plans

PREFIX = "/api/v1"
RunId = Annotated[str, Path(pattern=r"^[0-9a-z][0-9a-z.-]{7,330}$")]
_camel = functools.cache(to_camel)
_Offset = Field(ge=0, lt=2**40)
#: a proxy closes a stream that is silent for a minute
_POLLS_PER_KEEPALIVE = 30
_REFUSALS = {
    400: "The body is not JSON.",
    401: "There is no valid login.",
    403: "The role is not enough, or the request comes from another site.",
    404: "No such cluster, repository, plan or run.",
    409: "The command has refused or failed. No data was changed.",
    413: "The body is too large.",
    421: "The `Host` is not the console's.",
    422: "A value is invalid.",
    429: "A limit is reached.",
}


@dataclasses.dataclass(frozen=True, slots=True)
class Failure(hw.Result):
    """The body of every refusal."""

    error: Problem


class Confirmation(BaseModel):
    """The confirmation of a plan."""

    model_config = ConfigDict(extra="forbid")
    plan: str = Field(max_length=64, description="The `id` of the plan.")
    name: str = Field("", max_length=512, description="Its `nameToType`, if it has one.")


def _serialisable(value: Any) -> Any:
    """Convert what `json` cannot serialise: a time to ISO text, a dataclass to a camelCase dict."""
    if isinstance(value, datetime):
        return value.isoformat()
    return {_camel(field.name): getattr(value, field.name) for field in dataclasses.fields(value)}


def as_json(value: Any, status: int = HTTPStatus.OK, **headers: str) -> Response:
    """Return a JSON response. It is pure ASCII, so no character of a name can break the encoding."""
    return Response(json.dumps(value, default=_serialisable), status, headers, "application/json")


def router(site: Site, plans: Plans, declarations: Declarations) -> APIRouter:
    """Return the routes of the API."""
    api = APIRouter(
        prefix=PREFIX,
        # only for the OpenAPI document: the guard has checked the login
        dependencies=[Security(HTTPBearer(auto_error=False))],
        responses={status: {"model": Failure, "description": text} for status, text in _REFUSALS.items()},
        generate_unique_id_function=lambda route: route.name,
    )

    @api.get("/overview", response_model=Overview)
    async def overview() -> Response:
        """All clusters and repositories, as they were last read."""
        return as_json(site.overview)

    for command in site.reads:
        _add_read_route(api, command, site, declarations)
    for command in site.acts:
        _add_plan_route(api, command, plans, declarations)
    _add_run_routes(api, site, plans, declarations)
    return api


def _add_read_route(api: APIRouter, command: str, site: Site, declarations: Declarations) -> None:
    """Add the GET route that runs a read-only command, such as ``/backups`` for ``get backups``."""
    name = command.rsplit(maxsplit=1)[-1]
    model = declarations.requests[command]
    answer_model = create_model(
        f"{name.title()}Answer", time=datetime, commandLine=str, data=declarations.result(command)
    )

    @api.get(f"/{name}", name=name, response_model=answer_model, description=declarations.details(command))
    async def read(query: Annotated[model, Query()]) -> Response:  # type: ignore[valid-type]
        values: dict[str, Any] = dict(query)
        site.require_repository(repository := values.get("repository") or "")
        cluster = site.cluster(values["cluster"]) if "cluster" in values else None
        if command == "ls" and cluster:
            given = {name: value for name, value in values.items() if value and name != "cluster"}
            answer = await Contents(site, cluster, **given).read()
        else:
            answer = await site.read(command, cluster, repository)
        if answer.problem:
            raise refused(answer.problem.code, answer.problem.message, answer.problem.hint)
        return as_json({"time": answer.time, "commandLine": answer.command, "data": answer.data})


def _add_plan_route(api: APIRouter, command: str, plans: Plans, declarations: Declarations) -> None:
    """Add the POST route that plans `command` without running it."""
    model = declarations.requests[command]
    text = declarations.details(command)

    @api.post(f"/plans/{command}", name=f"plan_{command}", response_model=Plan, description=text)
    async def plan(body: model, request: Request) -> Response:  # type: ignore[valid-type]
        return as_json(await plans.make(command, body, request.state.user))


def _add_run_routes(api: APIRouter, site: Site, plans: Plans, declarations: Declarations) -> None:
    """Add the routes that start, list, show, cancel and follow runs."""
    results: Any = Union[(*map(declarations.result, site.acts), dict[str, Any], None)]
    with_result = create_model("RunAnswer", run=hw.RunRecord, data=results)
    streams: set[Response] = set()

    @api.post("/runs", status_code=HTTPStatus.ACCEPTED, response_model=hw.RunRecord)
    async def confirm(body: Confirmation, request: Request) -> Response:
        """Carry out a plan. If it is no longer what the command would do, the run fails with the code
        `gate.token`, and changes nothing.
        """
        run = await plans.confirm(body.plan, body.name, request.state.user)
        return as_json(run, HTTPStatus.ACCEPTED, location=f"{PREFIX}/runs/{run.id}")

    @api.get("/runs", response_model=list[hw.RunRecord])
    async def runs(last: Annotated[int, Query(ge=1, le=200)] = 20) -> Response:
        """The last runs, newest first."""
        return as_json(await site.runs(last))

    @api.get("/runs/{run}", response_model=with_result)
    async def run(run: RunId) -> Response:
        """A run, and the `data` of its command's answer when it has one."""
        record, lines, _ = await plans.so_far(run)
        return as_json({"run": record, "data": lines[-1].get("data") if lines else None})

    @api.post("/runs/{run}/cancel", status_code=HTTPStatus.ACCEPTED, response_model=hw.RunRecord)
    async def cancel(run: RunId, request: Request) -> Response:
        """Stop a run as Ctrl-C would: it cleans up, and fails with the exit code 130, unless it ends first.
        A second call changes nothing.
        """
        return as_json(await plans.cancel(run, request.state.user), HTTPStatus.ACCEPTED)

    stream: dict[int | str, Any] = {200: {"content": {"text/event-stream": {}}, "description": "The events."}}

    @api.get("/runs/{run}/events", response_class=Response, responses=stream)
    async def events(
        run: RunId,
        after: Annotated[int, Query(), _Offset] = 0,
        last_event_id: Annotated[int, Header(), _Offset] = 0,
    ) -> Response:
        """The lines of `--output jsonl` as server-sent events, and an event `end` when the run has ended."""
        await plans.run(run)
        if len(streams) >= MAX_STREAMS:
            raise busy(f"{MAX_STREAMS} streams are open already")
        offset = max(after, last_event_id)
        response = _EventStream(_server_sent_events(plans, run, offset), ended=streams.discard)
        streams.add(response)
        return response


async def _server_sent_events(plans: Plans, run: str, offset: int) -> AsyncIterator[str]:
    """Yield the run's output lines from `offset` on as server-sent events, and finally an `end` event.

    The last event of each batch has the next offset as its id, so that a client can resume there.
    """
    silent_polls = 0
    try:
        async for lines, next_offset in plans.follow(run, offset):
            if lines:
                silent_polls = 0
                events = [f"data: {json.dumps(line)}\n\n" for line in lines]
                events[-1] = f"id: {next_offset}\n{events[-1]}"
                yield "".join(events)
                continue
            silent_polls += 1
            if silent_polls % _POLLS_PER_KEEPALIVE == 0:
                yield ":\n\n"  # a comment, as keep-alive
    except Denied, hw.HastewardError:
        return  # the client reconnects, and then gets the error
    yield "event: end\ndata: {}\n\n"


class _EventStream(StreamingResponse):
    """An event stream that always calls `ended`, even if the client leaves before the first event."""

    def __init__(self, events: AsyncIterator[str], ended: Callable[[Response], None]) -> None:
        """`ended` is called with this response when it is over, to free its slot among the open streams."""
        super().__init__(events, media_type="text/event-stream", headers={"X-Accel-Buffering": "no"})
        self._ended = ended

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await super().__call__(scope, receive, send)
        finally:
            self._ended(self)
