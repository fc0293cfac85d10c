-- Databases in other encodings; SQL_ASCII accepts any bytes.
CREATE DATABASE latin ENCODING 'LATIN1' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0;
\connect latin
CREATE TABLE "schön" AS SELECT 'Grüße'::text AS "wörter";
CREATE DATABASE bytes ENCODING 'SQL_ASCII' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0;
\connect bytes
SET client_encoding = 'SQL_ASCII';
CREATE TABLE t (v text);
COPY t FROM stdin;
Gr\xfc\xdfe
Grüße
\.
COMMENT ON TABLE t IS 'plain';
-- names can hold any bytes too
CREATE ROLE bookkeeper;
SELECT replace(statement, '#', convert_from('\xfc', 'SQL_ASCII')) FROM unnest(ARRAY[
  'CREATE SCHEMA b#ro AUTHORIZATION bookkeeper',
  'CREATE TABLE b#ro.b#cher (n serial PRIMARY KEY, gr#n text CHECK (gr#n <> ''#''))',
  'INSERT INTO b#ro.b#cher (gr#n) VALUES (''gr#n'')',
  'ALTER TABLE b#ro.b#cher OWNER TO bookkeeper',
  'GRANT SELECT (gr#n) ON b#ro.b#cher TO PUBLIC',
  'CREATE MATERIALIZED VIEW b#ro.m#de AS TABLE b#ro.b#cher',
  'CREATE FUNCTION b#ro.f#r() RETURNS int LANGUAGE sql AS ''SELECT 1''',
  'REVOKE ALL ON FUNCTION b#ro.f#r FROM PUBLIC',
  'ALTER DEFAULT PRIVILEGES IN SCHEMA b#ro GRANT SELECT ON TABLES TO bookkeeper',
  'ANALYZE b#ro.b#cher']) statement \gexec
\connect postgres
SET client_encoding = 'UTF8';
