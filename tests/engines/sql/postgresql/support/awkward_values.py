"""Values of every built-in column type that a careless dump or load would change."""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

from itertools import zip_longest

from hasteward_sql.postgresql.facts.quoting import literal

_FLOATS = ["NaN", "-0", "Infinity", "-Infinity", "0.1", "12345.67"]
_TEXTS = ["", " a ", "\\N", "\\.", "\t\r\n\b\f\v\x01", "'\"\\\\", "NULL", "{a,b}", "é😀\u2028"]
_INSTANTS = ["infinity", "-infinity", "4713-11-24 00:00:01 BC", "294276-12-30 23:59:59.999999"]
_INSTANTS += ["0001-01-01 00:00", "1890-02-03 04:05:06.000007", "2026-10-25 00:30", "2026-10-25 01:30"]
_POINT = "(0.30000000000000004,-0)"
_OTHER_POINT = "(1.7976931348623157e+100,4.9e-324)"

VALUES = {
    "bool": ["t", "f"],
    "int2": ["-32768", "32767"],
    "int4": ["-2147483648", "2147483647"],
    "int8": ["-9223372036854775808", "9223372036854775807"],
    "float4": [*_FLOATS, "16777216", "3.4028235e38", "1e-45", "1.0000001", "7.038531e-26"],
    "float8": [*_FLOATS, "0.30000000000000004", "1.7976931348623157e308", "5e-324", "9007199254740993"],
    "numeric": ["NaN", "Infinity", "-Infinity", "1.000", "0.00", "-1e-200", "1e200"],
    "money": ["-92233720368547758.08", "92233720368547758.07", "0.01", "1234.50", "-1000"],
    "text": _TEXTS,
    "varchar": _TEXTS,
    "bpchar": _TEXTS,
    "name": _TEXTS,
    "char": ["", " ", "\\", "\\377", "\n"],
    "bytea": ["", "\\x00", "\\x5c78", "\\x" + bytes(range(256)).hex()],
    "date": ["infinity", "-infinity", "4713-11-24 BC", "0001-12-31 BC", "0099-02-03", "5874897-12-31"],
    "time": ["00:00", "24:00", "23:59:59.999999"],
    "timetz": ["24:00-15:59:59", "00:00:00.000001+15:59", "12:00+00"],
    "timestamp": _INSTANTS,
    "timestamptz": _INSTANTS,
    "interval": [
        "-1 day +2 hours",
        "-1 year -2 mons +3 days -04:05:06.000007",
        "-1 mon",
        "-1 day -1 second",
        "24 hours",
        "30 days",
        "178000000 years",
        "2562047787 hours",
        "0",
    ],
    "uuid": ["00000000-0000-0000-0000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff"],
    "json": ['{"a": 1,  "a":\n2}', "-0.0", "1E400", '"\\u0000"', "null"],
    "jsonb": ['{"b": 1.10, "a": [-0.0, 1e-30]}', '"\\\\\\n"', "null"],
    "jsonpath": ['strict $."a b"[last] ? (@ like_regex "\\\\d" flag "i")', "$.a + 1.50"],
    "xml": ["text <a/> <b/>", "", "<!DOCTYPE a><a>&#13;\n</a>", '<?xml version="1.1"?><a b="\\"/>'],
    "bit(3)": ["000", "101"],
    "varbit": ["", "0", "000000001"],
    "inet": ["10.1.2.3/8", "::ffff:1.2.3.4", "::/0"],
    "cidr": ["10.0.0.0/8", "::1/128"],
    "macaddr": ["00:00:00:00:00:00"],
    "macaddr8": ["08:00:2b:ff:fe:01:02:03"],
    "point": [_POINT, _OTHER_POINT, "(NaN,-Infinity)"],
    "line": ["{0.30000000000000004,-1,-0}"],
    "lseg": [f"[{_POINT},{_OTHER_POINT}]"],
    "box": [f"({_POINT},{_OTHER_POINT})"],
    "path": [f"[{_POINT},{_OTHER_POINT}]", f"({_POINT})"],
    "polygon": [f"({_POINT},{_OTHER_POINT},(1,2))"],
    "circle": [f"<{_POINT},0.30000000000000004>"],
    "tsvector": ["", "'a b':1A,16383 'it''s' 'back\\\\slash':2"],
    "tsquery": ["'a b':*AB & !(c | d) <2> 'it''s'", "(a <-> b) <-> c", "a <-> (b <-> c)"],
    "int4range": ["empty", "(,)", "[-2147483648,0)"],
    "int8range": ["(,9223372036854775807)"],
    "numrange": ["(1.0,1.000000001]", "[-Infinity,Infinity]", "[NaN,NaN]"],
    "daterange": ["[-infinity,infinity]", '["0044-03-15 BC",0099-02-03)'],
    "tsrange": ['["0044-03-15 12:00 BC",infinity)'],
    "tstzrange": ['["1890-02-03 04:05:06+00","2026-10-25 00:30+00"]'],
    "int4multirange": ["{}", "{(,1),[5,)}"],
    "int8multirange": ["{[1,2),[4,5)}"],
    "nummultirange": ["{[1.0,1.10],(2,3)}"],
    "datemultirange": ['{[-infinity,"0044-03-15 BC")}'],
    "tsmultirange": ["{[2026-02-03,infinity]}"],
    "tstzmultirange": ["{[1890-02-03,1900-01-01),[2026-02-03,)}"],
    "oid": ["0", "4294967295"],
    "tid": ["(4294967295,65535)"],
    "xid": ["4294967295"],
    "xid8": ["18446744073709551615"],
    "cid": ["4294967295"],
    "pg_lsn": ["0/0", "FFFFFFFF/FFFFFFFF"],
    "pg_snapshot": ["10:20:10,14"],
    "txid_snapshot": ["10:20:10,14"],
    "int2vector": ["1 -2"],
    "oidvector": ["1 2"],
    "regclass": ["pg_class"],
    "regtype": ["int4[]"],
    "regconfig": ["german"],
    "float8[]": ["{}", "[-3:-2][0:1]={{NaN,-0},{NULL,0.30000000000000004}}"],
    "text[]": ['[0:3]={NULL,"NULL","", " \\\\"}'],
    "mood": ["", "a,b\\"],
    "price": ["1234.50"],
    "reading": [
        '(0.30000000000000004,1234.50,"1890-02-03 04:05:06+00","\\\\x005c","-1 day +2 hours")',
        "(,,,,)",
    ],
}
#: the types that only newer versions have
NEWER_VALUES = {"oid8": ["18446744073709551615"]}

_OWN_TYPES = r"""
CREATE TYPE mood AS ENUM ('', 'a,b\');
CREATE DOMAIN price AS money CHECK (VALUE > '999.99');
CREATE TYPE reading AS (f float8, m money, t timestamptz, b bytea, i interval);
"""
#: The binary form of an array names the type of its elements by an OID, which a restore changes for these.
_WITHOUT_ARRAY = ("mood", "price", "reading", "float8[]", "text[]", "int2vector", "oidvector")

#: Prints the binary form of each value in the table {table}, which no setting of a session changes.
BINARY_FORMS = r"""
SELECT format('SELECT %L, id, encode(%s(%I), ''hex'') FROM {table} WHERE %3$I IS DISTINCT FROM NULL'
  ' ORDER BY id', attname, typsend, attname)
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = '{table}'::regclass AND attnum > 1
ORDER BY attnum \gexec
"""
#: Prints the built-in types that the table lacks, but for those of the catalogs, and names of objects.
MISSING_TYPES = """
SELECT typname FROM pg_type WHERE typnamespace = 'pg_catalog'::regnamespace AND typtype IN ('b', 'r', 'm')
AND typarray <> 0 AND typname !~ '^(re[gf].*|aclitem|gtsvector)$'
AND oid NOT IN (SELECT atttypid FROM pg_attribute WHERE attrelid = 'awkward'::regclass)
"""


def table_sql(values: dict[str, list[str]]) -> str:
    """Return the SQL for the table ``awkward``, which has a column of each type, and one of its array."""
    types = {name: '"char"' if name == "char" else name for name in values}
    columns = ", ".join(f'"{name}" {sql_type}' for name, sql_type in types.items())
    script = f"{_OWN_TYPES}CREATE TABLE awkward (id int PRIMARY KEY, {columns});\n"
    for number, row in enumerate(zip_longest(*values.values())):
        constants = ", ".join("NULL" if value is None else literal(value) for value in row)
        script += f"INSERT INTO awkward VALUES ({number}, {constants});\n"
    for name, sql_type in types.items():
        if name not in _WITHOUT_ARRAY:
            script += f'ALTER TABLE awkward ADD "{name} array" {sql_type}[];\n'
    filled = [name for name in types if name not in _WITHOUT_ARRAY]
    arrays = ", ".join(f'"{name} array" = array_fill("{name}", ARRAY[2], ARRAY[-1])' for name in filled)
    return f"{script}UPDATE awkward SET {arrays};\n"
