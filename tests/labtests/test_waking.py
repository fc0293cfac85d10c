"""The lab's loops can always be cancelled."""

from __future__ import annotations

import asyncio

import pytest

from hasteward_lab.waking import woken


def test_a_cancellation_that_coincides_with_the_event_is_not_lost() -> None:
    """A swallowed cancellation would keep the operator running."""

    async def taken_down() -> None:
        news = asyncio.Event()
        waiting = asyncio.ensure_future(woken(news, 60))
        for _ in range(3):
            await asyncio.sleep(0)
        news.set()
        waiting.cancel()
        await waiting

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(taken_down())


def test_an_event_is_distinguished_from_a_timeout() -> None:
    async def both() -> tuple[bool, bool]:
        news = asyncio.Event()
        late = await woken(news, 0.01)
        news.set()
        return late, await woken(news, 0.01)

    assert asyncio.run(both()) == (False, True)
