# The one list of the public names. Type checkers read it, and `Facade` imports each name on its first use.

from .address import Address as Address
from .address import Tls as Tls
from .contents import WITHOUT_ROWS as WITHOUT_ROWS
from .contents import of_databases as of_databases
from .foreign import DumpKind as DumpKind
from .foreign import kind_of as kind_of
from .foreign import require_no_name as require_no_name
from .formatting import doubled as doubled
from .formatting import size_of as size_of
from .formatting import unseen_space as unseen_space
from .gaps import ARCHIVE_SECONDS as ARCHIVE_SECONDS
from .gaps import LAG_SECONDS as LAG_SECONDS
from .gaps import or_without_database as or_without_database
from .gaps import or_without_rows as or_without_rows
from .gaps import stale as stale
from .live_data import compare_tables as compare_tables
from .login import connection_hint as connection_hint
from .login import is_no_server as is_no_server
from .login import login_hint as login_hint
from .parallel import MIB as MIB
from .parallel import machine_question as machine_question
from .parallel import read_machine as read_machine
from .table_rows import SIZED as SIZED
from .table_rows import SmallTables as SmallTables
from .table_rows import TableRows as TableRows
