-- What a798272d left after: insert row 3, restore, insert row 4, restore:
-- pg_dumpall, without what every server has.
CREATE ROLE app;
ALTER ROLE app WITH NOSUPERUSER INHERIT NOCREATEROLE NOCREATEDB LOGIN NOREPLICATION NOBYPASSRLS;
CREATE DATABASE app WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE app OWNER TO app;
\connect app
CREATE TABLE public.t (
    id integer NOT NULL,
    v text
);
ALTER TABLE public.t OWNER TO app;
COPY public.t (id, v) FROM stdin;
1	one
2	two
\.
ALTER TABLE ONLY public.t
    ADD CONSTRAINT t_pkey PRIMARY KEY (id);
CREATE DATABASE "hasteward_old_20260102T044605Z_app" WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE "hasteward_old_20260102T044605Z_app" OWNER TO app;
\connect "hasteward_old_20260102T044605Z_app"
\connect "hasteward_old_20260102T044605Z_app"
CREATE TABLE public.t (
    id integer NOT NULL,
    v text
);
ALTER TABLE public.t OWNER TO app;
COPY public.t (id, v) FROM stdin;
1	one
2	two
3	\N
\.
ALTER TABLE ONLY public.t
    ADD CONSTRAINT t_pkey PRIMARY KEY (id);
CREATE DATABASE "hasteward_old_20260102T044705Z_app" WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE "hasteward_old_20260102T044705Z_app" OWNER TO app;
\connect "hasteward_old_20260102T044705Z_app"
\connect "hasteward_old_20260102T044705Z_app"
CREATE TABLE public.t (
    id integer NOT NULL,
    v text
);
ALTER TABLE public.t OWNER TO app;
COPY public.t (id, v) FROM stdin;
1	one
2	two
4	\N
\.
ALTER TABLE ONLY public.t
    ADD CONSTRAINT t_pkey PRIMARY KEY (id);
\connect app
-- the marks name oids, which are other ones here
SELECT '{"role": "kept", "run": "0000000000000066", "job": "20260102T044605Z", "undo": false, "keep": true, "database": "app", "oid": ' || (SELECT oid::text FROM pg_database WHERE datname = 'hasteward_old_20260102T044705Z_app') || ', "template": false, "kept": ["hasteward_old_20260102T044605Z_app"], "free": {}, "started": "2027-01-01T19:43:05.288072+00:00", "writes": 3, "columns": 8}' AS mark \gset
ALTER ROLE postgres IN DATABASE "hasteward_old_20260102T044605Z_app" SET "hasteward.kept" TO :'mark';
SELECT '{"role": "added", "copies": [], "tables": [], "restores": "[[\"20260102T044605Z\",\"0000000000000066\",false,true],[\"20260102T044705Z\",\"0000000000000067\",false,true]]", "serial": 2, "access": {"app": {"owner": "app", "public": true}}, "subjects": "{\"0000000000000066\":[[\"app\"],\"\",false],\"0000000000000067\":[[\"app\"],\"\",false]}", "whole": {}, "rows_of": {}}' AS mark \gset
ALTER ROLE postgres IN DATABASE "template0" SET "hasteward.kept" TO :'mark';
SELECT '{"role": "kept", "run": "0000000000000067", "job": "20260102T044705Z", "undo": false, "keep": true, "database": "app", "oid": ' || (SELECT oid::text FROM pg_database WHERE datname = 'app') || ', "template": false, "kept": ["hasteward_old_20260102T044705Z_app"], "free": {}, "started": "2027-01-01T19:43:05.288072+00:00", "writes": 3, "columns": 8}' AS mark \gset
ALTER ROLE postgres IN DATABASE "hasteward_old_20260102T044705Z_app" SET "hasteward.kept" TO :'mark';
