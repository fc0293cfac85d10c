"""Decides which member of a PostgreSQL cluster is its primary, from the members' own answers. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import Known, Refused, Unread
from hasteward_sql.postgresql import ServerRole

#: the answer of each member, by its name
Roles = Mapping[str, Known[ServerRole] | Unread]


def choose_primary(roles: Roles, *, login_hint: str = "") -> str:
    """Return the name of the only primary, or raise Refused with the state of every member.

    A member that does not answer is no obstacle: after a failover, the old primary is usually down.
    `login_hint` is added to the hint if no primary answers.
    """
    answers = {name: role.value for name, role in roles.items() if isinstance(role, Known)}
    if len({role.system_id for role in answers.values()}) > 1:
        identifiers = ", ".join(f"{name} has {role.system_id}" for name, role in answers.items())
        raise Refused(
            f"the members have different system identifiers, so they are not one cluster: {identifiers}",
            hint="name only the members of one cluster in --selector or --db-host",
            code="primary.mixed",
        )
    primaries = [name for name, role in answers.items() if not role.in_recovery]
    if not primaries:
        second_line = f"\n{login_hint}" if login_hint else ""
        raise Refused(
            f"no member answers as the primary: {_describe_members(roles)}",
            hint="during a failover, try again when it is over; to back up a standby, name it alone with"
            f" --pod or --db-host{second_line}",
            code="primary.none",
        )
    # One server may have several names, such as a virtual address, so servers are told apart by start time.
    if len({answers[name].started for name in primaries}) > 1:
        raise Refused(
            f"more than one member is a primary: {_describe_members(roles)}",
            hint="stop the server that should not be a primary, or name one alone with --pod or --db-host",
            code="primary.several",
        )
    # A restore does not work through a pooler, so a direct name is preferred.
    primary = min(primaries, key=lambda name: answers[name].pooled)
    _refuse_superseded(primary, answers)
    return primary


def _refuse_superseded(primary: str, answers: Mapping[str, ServerRole]) -> None:
    """Raise Refused if another member streams a newer timeline than `primary` has.

    This prevents using an old primary that was never demoted, while its successor is out of reach.
    """
    timeline = answers[primary].timeline
    if timeline is None:
        return
    for name, role in answers.items():
        if role.timeline is not None and role.timeline > timeline:
            raise Refused(
                f"{primary} is a primary on timeline {timeline}, but {name} follows a newer primary: it"
                f" streams timeline {role.timeline} from {role.upstream}",
                hint="stop the old primary, and check that --selector or --db-host leads to the new one",
                code="primary.superseded",
            )


def describe_standby(role: ServerRole) -> str:
    """Return ``a standby of HOST:PORT``, or ``a standby`` if it does not stream."""
    return f"a standby of {role.upstream}" if role.upstream else "a standby"


def _describe_members(roles: Roles) -> str:
    states = []
    for name, role in roles.items():
        if isinstance(role, Unread):
            states.append(f"{name} does not answer ({role.reason})")
        elif role.value.in_recovery:
            states.append(f"{name} is {describe_standby(role.value)}")
        else:
            states.append(f"{name} is a primary")
    return "; ".join(states)
