"""``hasteward doctor``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.shared import NAMESPACE
from hasteward.cli.verb import REPOSITORY, Answer, Verb
from hasteward.domain.errors import ExitCode, HastewardError

if TYPE_CHECKING:
    from hasteward.cli.session import Session
    from hasteward.ports.request import RepositoryRequest


def _repository(session: Session) -> RepositoryRequest | HastewardError | None:
    if not session.settings.text("backups_path"):
        return None
    try:
        return session.repository()
    except HastewardError as error:
        return error


def _run(session: Session) -> Answer:
    from hasteward.builtin.doctor.request import DoctorRequest
    from hasteward.builtin.doctor.text import doctor

    repository, options = _repository(session), session.engine_options()
    request = DoctorRequest(session.access, repository, session.namespace, options)
    return session.perform(request, doctor)


VERB = Verb(
    _run,
    "Checks this machine, the repository, the API server and the engines. With --namespace, it also checks"
    " your rights there, and whether each cluster is ready for a backup, a restore and a repair. Changes"
    " nothing.",
    settings=(NAMESPACE, *REPOSITORY),
    exit_codes={ExitCode.DEPENDENCY: "something is missing"},
    needs_repository=False,
    data="hasteward.builtin.doctor.request:DoctorData",
)
