"""``hasteward console``."""

from __future__ import annotations

from dataclasses import dataclass, replace

import hasteward as hw


def _setting(name: str, kind: hw.Kind, text: str, metavar: str, default: hw.Value = None) -> hw.Setting:
    """Return a setting that can also be given as the variable HASTEWARD_<NAME>."""
    variable = f"HASTEWARD_{name.upper()}"
    return hw.Setting(name, kind, text, env=(variable,), default=default, metavar=metavar)


SETTINGS = (
    _setting(
        "listen",
        hw.Kind.TEXT,
        "Address and port. Any but a loopback address needs --tokens-file or --proxy.",
        "ADDRESS:PORT",
        "127.0.0.1:8095",
    ),
    _setting(
        "public_url",
        hw.Kind.TEXT,
        "Address at which browsers reach it. Without it, only requests for localhost are answered.",
        "URL",
    ),
    replace(
        _setting("tokens_file", hw.Kind.TEXT, "File with a line NAME ROLE TOKEN for each login.", "FILE"),
        is_path=True,
    ),
    _setting(
        "proxy",
        hw.Kind.LIST,
        "IP address or network of a proxy that logs users in; may be given several times.",
        "ADDRESS",
        (),
    ),
    _setting(
        "proxy_header", hw.Kind.TEXT, "Header in which the proxy names the user.", "NAME", "X-Forwarded-Email"
    ),
    _setting(
        "proxy_user",
        hw.Kind.LIST,
        "Role of the proxy's users that match, such as 'view:*@example.org'; may be given several times.",
        "ROLE:PATTERN",
        (),
    ),
    _setting("refresh", hw.Kind.SECONDS, "Seconds between refreshes of all clusters.", "SECONDS", 300.0),
    hw.Setting(
        "published",
        hw.Kind.BOOLEAN,
        "Show what the operator has published, and act by creating its objects. Needs no exec privilege and"
        " no password.",
        default=False,
        in_file=False,
    ),
)
_SHARED = {setting.name: setting for setting in hw.CLUSTER}
#: These have no flags, because the commands that the console starts or shows must reach the same Kubernetes.
_ACCESS = tuple(replace(_SHARED[name], has_flag=False) for name in ("kubeconfig", "context"))


@dataclass(frozen=True)
class Serve:
    """Answer requests until a signal comes."""

    inputs: hw.Inputs
    command = "console"

    def perform(self, run: hw.Execution) -> hw.Result:
        """Run the web server until a signal stops it."""
        from hasteward_console.server import serve

        serve(self.inputs, run)
        return hw.Result()


COMMAND = hw.Command(
    lambda inputs: hw.Work(Serve(inputs), lambda _data, _paint: ()),
    "Prints the address to open. Without --tokens-file and --proxy, the address contains a token that is"
    " valid until the console stops. Clusters and repositories come from the configuration file, variables"
    " and Kubernetes, as for every command in the same shell. Runs continue after the console stops.",
    settings=(*SETTINGS, _SHARED["namespace"], *_ACCESS),
    exit_codes={
        hw.ExitCode.INVALID: "a value is invalid, or nobody could log in",
        hw.ExitCode.DEPENDENCY: "the port is in use",
    },
    notes={"namespace": "In Kubernetes, show only the clusters of this namespace."},
    examples=(
        "hasteward console",
        "hasteward console --tokens-file /etc/hasteward/tokens --public-url https://backups.example.org",
    ),
)
