"""Watch: changes as a stream of JSON lines, resumable by resourceVersion."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from aiohttp import web

from hasteward_lab.api import events, table
from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.errors import ApiError, cause, invalid
from hasteward_lab.api.requests import Target
from hasteward_lab.api.selectors import both
from hasteward_lab.api.store import Event
from hasteward_lab.faults import WATCH_KINDS, Call, Fault

Object = dict[str, Any]

_BOOKMARK_EVERY = 10.0
_YES = {"1", "true"}


class _Dropped(Exception):
    """An injected fault drops the connection."""


async def watch(request: web.Request, target: Target, context: ApiContext, call: Call) -> web.StreamResponse:
    """Answer a watch request until the client leaves or its timeout is over."""
    query = request.query
    since = query.get("resourceVersion", "")
    initial = query.get("sendInitialEvents") in _YES
    if initial and query.get("resourceVersionMatch") != "NotOlderThan":
        message = "Forbidden: sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
        raise invalid(
            "ListOptions", "meta.k8s.io", "", [cause("resourceVersionMatch", message, "FieldValueForbidden")]
        )
    starts_now = initial or since in {"", "0"}
    current = context.store.version
    response = web.StreamResponse(headers={"Content-Type": "application/json"})
    try:
        past, queue = context.store.subscribe(current if starts_now else int(since))
    except ValueError:
        raise ApiError(400, f"invalid resource version {since!r}") from None
    except ApiError as error:
        # A real server accepts the watch and sends the error as an event, which clients expect.
        await response.prepare(request)
        await response.write(_event_line("ERROR", error.body()))
        return response
    stream = _Stream(request, response, target, context, call)
    try:
        await response.prepare(request)
        if starts_now and query.get("sendInitialEvents", "true") in _YES:
            await stream.begin(current, mark=initial)
        async with asyncio.timeout(float(query.get("timeoutSeconds") or 3600)):
            await stream.follow(past, queue)
    except _Dropped:
        if request.transport:
            request.transport.abort()
    except TimeoutError:
        await stream.stay_silent()
    except ConnectionError:
        pass
    finally:
        context.store.unsubscribe(queue)
        context.faults.forget(stream.struck_by)
    return response


class _Stream:
    """One open watch."""

    def __init__(
        self,
        request: web.Request,
        response: web.StreamResponse,
        target: Target,
        context: ApiContext,
        call: Call,
    ) -> None:
        query = request.query
        self._response = response
        self._target = target
        self._context = context
        self._call = call
        self._stored = events.stored(target.resource)
        self._select = both(query.get("labelSelector", ""), query.get("fieldSelector", ""), target.resource)
        self._wants_bookmarks = query.get("allowWatchBookmarks") in _YES
        self._wants_table = table.wanted(request.headers.get("Accept", ""))
        self._include = query.get("includeObject", "")
        self._wake = asyncio.Event()
        self._events_sent = 0
        self._silent_until = 0.0
        self._fault: Fault | None = context.faults.take(call, *WATCH_KINDS)
        context.faults.tell(self.struck_by)

    def struck_by(self, fault: Fault) -> None:
        """Apply a fault that is added while the watch is open."""
        if fault.kind in WATCH_KINDS and fault.nth == 0 and fault.matches(self._call):
            self._fault, self._events_sent = fault, 0
            self._wake.set()

    async def begin(self, version: int, *, mark: bool) -> None:
        """Send the existing objects as ADDED events; with `mark`, end them with a bookmark."""
        target = self._target
        for item in self._context.store.listing(self._stored, target.namespace or None):
            if self._matches(item):
                await self._write("ADDED", item)
        if mark:
            await self._send_bookmark(version, {"k8s.io/initial-events-end": "true"})

    async def follow(self, past: list[Event], queue: asyncio.Queue[Event]) -> None:
        """Send the past events, then new ones as they occur."""
        for event in past:
            await self._send(event)
        while True:
            await self._inject_fault_if_due()
            new_event = await self._next_event(queue)
            if new_event is not None:
                await self._send(new_event)
            elif self._wants_bookmarks and not self._wake.is_set():
                await self._send_bookmark(self._context.store.version)
            self._wake.clear()

    async def _next_event(self, queue: asyncio.Queue[Event]) -> Event | None:
        """Wait for the next change; return None if a bookmark is due or a new fault interrupts the wait."""
        getting = asyncio.ensure_future(queue.get())
        waking = asyncio.ensure_future(self._wake.wait())
        try:
            await asyncio.wait(
                {getting, waking}, timeout=_BOOKMARK_EVERY, return_when=asyncio.FIRST_COMPLETED
            )
            return getting.result() if getting.done() else None
        finally:
            for task in (getting, waking):
                task.cancel()

    async def _inject_fault_if_due(self) -> None:
        """Drop or silence the watch if it has a fault and has sent `fault.after` events."""
        fault = self._fault
        if fault is None or self._events_sent < fault.after:
            return
        if fault.kind == "watch-drop":
            await asyncio.sleep(fault.seconds)
            raise _Dropped
        # Keep the connection open but silent, for `seconds` or else an hour.
        self._silent_until = asyncio.get_running_loop().time() + (fault.seconds or 3600)
        await asyncio.sleep(fault.seconds or 3600)
        self._fault = None

    async def stay_silent(self) -> None:
        """Sleep until an injected silence is over, so that the client does not even see the watch end."""
        await asyncio.sleep(max(0.0, self._silent_until - asyncio.get_running_loop().time()))

    def _matches(self, item: Object | None) -> bool:
        """Return whether an object matches the name, namespace and selectors of this watch."""
        if item is None:
            return False
        meta = item["metadata"]
        if self._target.name and meta["name"] != self._target.name:
            return False
        shown = events.shown(self._target.resource, item)
        return self._target.namespace in {"", meta.get("namespace", "")} and self._select(shown)

    async def _send(self, event: Event) -> None:
        """Send a change as a watch event. An object that starts or stops matching is ADDED or DELETED."""
        if event.resource != self._stored:
            return
        matched_before, matches_now = self._matches(event.before), self._matches(event.after)
        if matches_now and event.after is not None:
            await self._write("MODIFIED" if matched_before else "ADDED", event.after)
        elif matched_before and event.before is not None:
            # DELETED carries the object's last state with the resourceVersion of this event.
            last_state = event.before
            if event.after:
                last_state = {**last_state, "metadata": {**last_state["metadata"]}}
            last_state["metadata"]["resourceVersion"] = str(event.version)
            await self._write("DELETED", last_state)

    async def _write(self, kind: str, item: Object) -> None:
        """Write one watch event in the requested format. Only the first table has column definitions."""
        await self._inject_fault_if_due()
        shown = events.shown(self._target.resource, item)
        if self._wants_table:
            meta = {"resourceVersion": item["metadata"]["resourceVersion"]}
            defined = self._context.catalog.version_of(self._target.resource)
            shown = table.render(self._target.resource, [shown], meta, self._include, defined)
            if self._events_sent:
                shown["columnDefinitions"] = None
        self._events_sent += 1
        await self._response.write(_event_line(kind, shown))

    async def _send_bookmark(self, version: int, annotations: dict[str, str] | None = None) -> None:
        """Send a BOOKMARK event, which gives the client a resourceVersion to resume from."""
        resource = self._target.resource
        meta: Object = {"resourceVersion": str(version), "creationTimestamp": None}
        if annotations:
            meta["annotations"] = annotations
        item = {"kind": resource.kind, "apiVersion": resource.api_version, "metadata": meta}
        await self._response.write(_event_line("BOOKMARK", item))


def _event_line(kind: str, item: Object) -> bytes:
    return json.dumps({"type": kind, "object": item}, separators=(",", ":")).encode() + b"\n"
