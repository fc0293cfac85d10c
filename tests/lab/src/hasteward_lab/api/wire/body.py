"""Reads the body of a request."""

from __future__ import annotations

import json
from typing import Any

import yaml
from aiohttp import web

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.wire import protobuf

Object = dict[str, Any]

_TYPES = "application/json, application/yaml, application/vnd.kubernetes.protobuf, application/cbor"


def unsupported(resource: str = "") -> ApiError:
    """Build the 415 error for a request body in an unknown format."""
    del resource
    return ApiError(
        415,
        "the body of the request was in an unknown format - accepted media types include: " + _TYPES,
    )


async def read(request: web.Request, *, required: bool = True) -> Object:
    """Decode the request body; 400 if it is malformed, 415 for an unknown format."""
    data = await request.read()
    if not data and not required:
        return {}
    media_type = request.content_type
    if "protobuf" in media_type:
        decoded = protobuf.decode(data)
        if decoded is None:
            raise unsupported()
        return decoded
    if media_type not in {"application/json", "application/yaml", "application/octet-stream", "text/plain"}:
        raise unsupported()
    try:
        body = yaml.safe_load(data) if media_type == "application/yaml" else json.loads(data)
    except (ValueError, yaml.YAMLError) as error:
        raise ApiError(400, f"couldn't get version/kind; json parse error: {error}") from None
    if not isinstance(body, dict):
        raise ApiError(400, "couldn't get version/kind; json parse error: json: cannot unmarshal")
    return body
