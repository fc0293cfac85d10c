"""Network partitions between pods.

A cut is one-way: packets from `source` to `target` go to an unused MAC address. They vanish without a reply,
so connections hang until they time out, as in a real partition. This needs neither a packet filter nor root.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass

from hasteward_lab.chaos.relay import Relay, Weather
from hasteward_lab.kubelet.network import BRIDGE, GATEWAY, run

API = "api"
_UNUSED_MAC = "02:00:00:00:de:ad"


@dataclass(frozen=True)
class Place:
    """A pod's network namespace, IP address and bridge-side interface."""

    netns: str
    address: str
    link: str


class Links:
    """The active network faults. They are keyed by pod name, so they survive a pod's recreation."""

    def __init__(self, places: Callable[[], dict[str, Place]], closed: Callable[[], set[str]] = set) -> None:
        self._places = places
        #: Pods that a deny-all NetworkPolicy isolates.
        self.closed = closed
        self._cuts: set[tuple[str, str]] = set()
        #: For each cut in effect, the network namespace and IP address of its neighbour entry.
        self._neighbour_entries: dict[tuple[str, str], tuple[str, str]] = {}
        self._isolated: set[str] = set()
        self._weather: dict[str, Weather] = {}
        self._relays: dict[str, tuple[str, Relay]] = {}

    def cut(self, source: str, target: str, *, one_way: bool) -> None:
        """Drop all packets from `source` to `target`, and in reverse unless `one_way`."""
        if source == target:
            raise ValueError("a partition is between two different places")
        for name in (source, target):
            self._require_known(name)
        self._cuts.add((source, target))
        if not one_way:
            self._cuts.add((target, source))
        self.apply()

    def isolate(self, pod: str) -> None:
        """Take a pod's link down."""
        self._require_known(pod, api=False)
        self._isolated.add(pod)
        self.apply()

    def weather(self, pod: str, weather: Weather) -> None:
        """Make a pod's link slow or lossy."""
        self._require_known(pod, api=False)
        self._weather[pod] = weather
        self.apply()

    def heal(self, *names: str) -> None:
        """Remove all faults (no names), the faults that involve one name, or the cuts between two names."""
        healed = set(names)
        if not names:
            self._cuts = set()
            self._isolated.clear()
            self._weather.clear()
        elif len(names) == 2:
            self._cuts = {cut for cut in self._cuts if set(cut) != healed}
        else:
            self._cuts = {cut for cut in self._cuts if healed.isdisjoint(cut)}
            self._isolated -= healed
            for name in healed:
                self._weather.pop(name, None)
        self.apply()

    def listing(self) -> list[str]:
        """Return a line for each active network fault."""
        rows = [f"{source} -> {target} lost" for source, target in sorted(self._cuts)]
        rows += [f"{name} unplugged" for name in sorted(self._isolated)]
        return rows + [
            f"{name} latency {weather.latency:g} s, loss {weather.loss:.0%}"
            for name, weather in sorted(self._weather.items())
        ]

    def apply(self) -> None:
        """Apply the faults to the network; called again whenever a pod is added or removed."""
        places = self._places()
        self._apply_cuts(places)
        unplugged = self._isolated | self.closed()
        for name, place in places.items():
            run("ip", "link", "set", "dev", place.link, "down" if name in unplugged else "up")
        self._apply_weather(places)

    def _apply_cuts(self, places: dict[str, Place]) -> None:
        """Add a black-hole neighbour entry for each cut whose ends both exist; remove stale entries."""
        wanted = {}
        for source, target in self._cuts:
            sender = places.get(source)
            receiver = places.get(target)
            if (sender or source == API) and (receiver or target == API):
                netns = sender.netns if sender else ""
                address = receiver.address if receiver else GATEWAY
                wanted[source, target] = (netns, address)
        for cut, old_entry in list(self._neighbour_entries.items()):
            if wanted.get(cut) != old_entry:
                del self._neighbour_entries[cut]
                # If the pod is gone, so are its namespace and the neighbour entry.
                with contextlib.suppress(RuntimeError):
                    _neighbour("del", *old_entry)
        for cut, entry in wanted.items():
            if cut not in self._neighbour_entries:
                _neighbour("replace", *entry, "lladdr", _UNUSED_MAC, "nud", "permanent")
                self._neighbour_entries[cut] = entry

    def _apply_weather(self, places: dict[str, Place]) -> None:
        """Run a relay for each pod with latency or packet loss, and close the relays that are stale."""
        for name, (link, relay) in list(self._relays.items()):
            place = places.get(name)
            if name not in self._weather or place is None or place.link != link:
                del self._relays[name]
                relay.close()
        for name, weather in self._weather.items():
            if name in self._relays:
                self._relays[name][1].weather = weather
            elif name in places:
                link = places[name].link
                self._relays[name] = (link, Relay(link, weather))

    def _require_known(self, name: str, *, api: bool = True) -> None:
        """Raise ValueError unless `name` is a pod on the network or, if `api` is true, the API server."""
        if name not in self._places() and not (api and name == API):
            raise ValueError(f"there is no pod {name!r} on the network")


def _neighbour(verb: str, netns: str, address: str, *options: str) -> None:
    """Run `ip neigh` in a pod's network namespace, or on the bridge if `netns` is ""."""
    netns_flags = ("-netns", netns) if netns else ()
    run("ip", *netns_flags, "neigh", verb, address, "dev", "eth0" if netns else BRIDGE, *options)
