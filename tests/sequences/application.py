# ruff: noqa: S608 - constants
"""The SQL of the application that runs in every database of a server.

An invoice gets its number from a sequence, and a trigger adds a posting that refers to it by a foreign key.
"""

from __future__ import annotations

#: how `Server.read` shows these definitions among the rows of their table
TRIGGER, FOREIGN_KEY = "a trigger", "a foreign key"

_TABLES = """BEGIN; DROP TABLE IF EXISTS postings, invoices; DROP SEQUENCE IF EXISTS numbers;
    CREATE SEQUENCE numbers;
    CREATE TABLE invoices (number bigint DEFAULT {next_number} PRIMARY KEY, v varchar(20));
    CREATE TABLE postings (number bigint PRIMARY KEY REFERENCES invoices (number), v varchar(20));
"""
POSTGRESQL = (
    _TABLES.format(next_number="nextval('numbers')")
    + """    CREATE OR REPLACE FUNCTION post() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO postings VALUES (NEW.number, NEW.v); RETURN NULL; END';
    CREATE TRIGGER post AFTER INSERT ON invoices FOR EACH ROW EXECUTE FUNCTION post(); COMMIT"""
)
MARIADB = (
    _TABLES.format(next_number="nextval(numbers)")
    + """    CREATE TRIGGER post AFTER INSERT ON invoices FOR EACH ROW
        INSERT INTO postings VALUES (NEW.number, NEW.v)"""
)

#: Prints "trial" if a new invoice gets the highest number, and its posting in the same database.
TRIAL = """BEGIN; INSERT INTO invoices (v) VALUES ('trial');
    SELECT v FROM postings WHERE number = (SELECT max(number) FROM invoices); ROLLBACK"""
