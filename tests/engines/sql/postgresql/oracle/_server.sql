-- What belongs to the whole server; run before every other file here.
CREATE ROLE app LOGIN PASSWORD 'x' VALID UNTIL 'infinity';
CREATE ROLE "dev-ops+1@example.org" CREATEROLE IN ROLE app, pg_monitor;
CREATE ROLE "Ünï ""q""" NOINHERIT BYPASSRLS REPLICATION CONNECTION LIMIT 3;
ALTER ROLE app SET search_path = '$user', public, 'a b';
COMMENT ON ROLE app IS 'it''s';
GRANT SET ON PARAMETER log_statement TO app;
GRANT ALTER SYSTEM ON PARAMETER work_mem TO "dev-ops+1@example.org" WITH GRANT OPTION;
ALTER ROLE postgres SET work_mem = '5MB';
-- many keep their tables here
CREATE TABLE of_postgres AS SELECT 1 AS n;
