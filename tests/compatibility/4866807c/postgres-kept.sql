-- What 4866807c left after: restore, restore --table t --as earlier, undo, restore --as copy:
-- pg_dumpall, without what every server has.
CREATE ROLE app;
ALTER ROLE app WITH NOSUPERUSER INHERIT NOCREATEROLE NOCREATEDB LOGIN NOREPLICATION NOBYPASSRLS;
SET check_function_bodies = false;
CREATE DATABASE app WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE app OWNER TO app;
\connect app
SET check_function_bodies = false;
CREATE TABLE public."hasteward_old_20260102T044805Z" (
    id integer,
    v text
);
ALTER TABLE public."hasteward_old_20260102T044805Z" OWNER TO app;
CREATE TABLE public.t (
    id integer NOT NULL,
    v text
);
ALTER TABLE public.t OWNER TO app;
COPY public."hasteward_old_20260102T044805Z" (id, v) FROM stdin;
1	one
2	two
\.
COPY public.t (id, v) FROM stdin;
1	one
2	two
\.
ALTER TABLE ONLY public.t
    ADD CONSTRAINT t_pkey PRIMARY KEY (id);
SET check_function_bodies = false;
CREATE DATABASE copy WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE copy OWNER TO app;
\connect copy
SET check_function_bodies = false;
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
SET check_function_bodies = false;
CREATE DATABASE "hasteward_old_20260102T044605Z_app" WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE "hasteward_old_20260102T044605Z_app" OWNER TO app;
\connect "hasteward_old_20260102T044605Z_app"
SET check_function_bodies = false;
\connect "hasteward_old_20260102T044605Z_app"
SET check_function_bodies = false;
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
\connect app
-- the marks name oids, which are other ones here
SELECT '{"role": "kept", "run": "0000000000000066", "job": "20260102T044605Z", "undo": false, "keep": true, "database": "app", "oid": ' || (SELECT oid::text FROM pg_database WHERE datname = 'app') || ', "template": false, "kept": ["hasteward_old_20260102T044605Z_app"], "free": {}}' AS mark \gset
ALTER ROLE postgres IN DATABASE "hasteward_old_20260102T044605Z_app" SET "hasteward.kept" TO :'mark';
SELECT '{"role": "added", "copies": [{"run": "0000000000000069", "job": "20260102T044905Z", "undo": false, "keep": true, "kept": [], "free": {"copy": ' || (SELECT oid::text FROM pg_database WHERE datname = 'copy') || '}}], "tables": [{"run": "0000000000000067", "job": "20260102T044705Z", "database": ' || (SELECT oid::text FROM pg_database WHERE datname = 'app') || ', "oid": ' || (SELECT oid::text FROM pg_class WHERE relname ~ '^hasteward_old') || ', "name": "earlier", "former": ""}, {"run": "0000000000000068", "job": "20260102T044805Z", "database": ' || (SELECT oid::text FROM pg_database WHERE datname = 'app') || ', "oid": ' || (SELECT oid::text FROM pg_class WHERE relname ~ '^hasteward_old') || ', "name": "hasteward_old_20260102T044805Z", "former": "earlier"}]}' AS mark \gset
ALTER ROLE postgres IN DATABASE "template0" SET "hasteward.kept" TO :'mark';
\connect app
-- the undo renamed the table after its rows were written
ALTER TABLE public."hasteward_old_20260102T044805Z" RENAME TO earlier;
ALTER TABLE public.earlier RENAME TO "hasteward_old_20260102T044805Z";
