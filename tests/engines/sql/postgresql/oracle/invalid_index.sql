-- What an interrupted CREATE INDEX CONCURRENTLY leaves: no dump holds it.
CREATE TABLE t AS SELECT i AS id, i % 10 AS v FROM generate_series(1, 100) i;
\set ON_ERROR_STOP 0
CREATE UNIQUE INDEX CONCURRENTLY t_v ON t (v);
\set ON_ERROR_STOP 1
