"""Finds the user and the password for a login."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, InvalidInput, Place, capture
from hasteward_standalone.collect.connection.tls import require_certificate
from hasteward_standalone.collect.location import read_password
from hasteward_standalone.facts.containers import login_of, login_variables
from hasteward_standalone.facts.settings import StandaloneSettings

#: Prints each variable that is named, or the content of its NAME_FILE, as the official images read them.
#: If $1 is "given", we have a password, and the file of one need not be readable.
_VARIABLES = r"""trap 'exit 143' TERM
g=$1; shift
for n; do
  eval "v=\${$n-} f=\${${n}_FILE-}"
  [ -n "$v" ] || [ -z "$f" ] || v=$(exec cat -- "$f") || case $g$n in given*PASSWORD) v=- ;; *) exit 1 ;; esac
  printf '%s\0' "$v"
done"""


def read_credentials(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> tuple[StandaloneSettings, str]:
    """Return the options with the user to log in as, and the password.

    With ``--container-login`` both come from the container's variables, but ``--secret-file`` takes
    precedence.
    """
    require_certificate(context, where, wanted.address)
    if not wanted.container_login:
        return wanted, read_password(context, cluster, wanted)
    names = login_variables(wanted.db_type)
    # With a password of our own, the script tolerates a password file in the container that it cannot read.
    given = "given" if wanted.secret_file else "-"
    done = capture(context, where, ["sh", "-c", _VARIABLES, "sh", given, *names])
    if done.exit_status:
        raise InvalidInput(f"the login of {where} cannot be read: {done.stderr.strip()}", code="secret.file")
    variables = dict(zip(names, done.stdout.decode(errors="surrogateescape").split("\0"), strict=False))
    user, secret = login_of(wanted.db_type, wanted.db_user, variables)
    if wanted.secret_file:
        secret = read_password(context, cluster, wanted)
    return wanted.model_copy(update={"db_user": user}), secret
