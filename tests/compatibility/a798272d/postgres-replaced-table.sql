-- What a798272d left after: insert row 3, restore --table t --force:
-- pg_dumpall, without what every server has.
CREATE ROLE app;
ALTER ROLE app WITH NOSUPERUSER INHERIT NOCREATEROLE NOCREATEDB LOGIN NOREPLICATION NOBYPASSRLS;
CREATE DATABASE app WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE app OWNER TO app;
\connect app
CREATE SCHEMA "hasteward_old_20260102T044605Z";
ALTER SCHEMA "hasteward_old_20260102T044605Z" OWNER TO app;
CREATE TABLE "hasteward_old_20260102T044605Z".hasteward_old_rows (
    id integer,
    v text
);
ALTER TABLE "hasteward_old_20260102T044605Z".hasteward_old_rows OWNER TO app;
CREATE TABLE public.t (
    id integer NOT NULL,
    v text
);
ALTER TABLE public.t OWNER TO app;
COPY "hasteward_old_20260102T044605Z".hasteward_old_rows (id, v) FROM stdin;
1	one
2	two
3	\N
\.
COPY public.t (id, v) FROM stdin;
1	one
2	two
\.
ALTER TABLE ONLY public.t
    ADD CONSTRAINT t_pkey PRIMARY KEY (id);
\connect app
-- the marks name oids, which are other ones here
SELECT '{"role": "added", "copies": [], "tables": [{"run": "0000000000000066", "job": "20260102T044605Z", "database": ' || (SELECT oid::text FROM pg_database WHERE datname = 'app') || ', "oid": ' || 'public.t'::regclass::oid::text || ', "name": "hasteward_old_rows", "former": ""}], "restores": "[[\"20260102T044605Z\",\"0000000000000066\",false,true]]", "serial": 1, "access": {}, "subjects": "{\"0000000000000066\":[[\"app\"],\"\",false]}", "whole": {"0000000000000066": null}, "rows_of": {"0000000000000066": {"schema": "public", "name": "t", "columns": {"id": "integer", "v": "text"}}}}' AS mark \gset
ALTER ROLE postgres IN DATABASE "template0" SET "hasteward.kept" TO :'mark';
