-- What a restore of the dropped database app by 4866807c left, killed after its rows:
-- pg_dumpall, without what every server has.
CREATE ROLE app;
ALTER ROLE app WITH NOSUPERUSER INHERIT NOCREATEROLE NOCREATEDB LOGIN NOREPLICATION NOBYPASSRLS;
CREATE ROLE "hasteward_load_20260102T045005Z";
ALTER ROLE "hasteward_load_20260102T045005Z" WITH NOSUPERUSER INHERIT NOCREATEROLE NOCREATEDB LOGIN NOREPLICATION BYPASSRLS PASSWORD 'SCRAM-SHA-256$4096:73r9Ue+20w4nJ1pLb28JdQ==$lXjKtGpIBuRsSrnJYBEs9W1GpEsxCnZ1X0piHNRe7H4=:eAdAzI0gI2Av9KJHdOepOWBHkYKhojyYdry5txasKjw=';
COMMENT ON ROLE "hasteward_load_20260102T045005Z" IS '{"run": "000000000000006a", "role": "load"}';
SET check_function_bodies = false;
CREATE DATABASE app WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE_PROVIDER = libc LOCALE = 'C.UTF-8';
ALTER DATABASE app OWNER TO "hasteward_load_20260102T045005Z";
\connect app
SET check_function_bodies = false;
COMMENT ON DATABASE app IS '{"run": "000000000000006a", "database": "app", "role": "new"}';
CREATE SCHEMA hasteward_aids;
ALTER SCHEMA hasteward_aids OWNER TO postgres;
ALTER SCHEMA public OWNER TO "hasteward_load_20260102T045005Z";
CREATE FUNCTION hasteward_aids.checks() RETURNS event_trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET jit TO 'off'
    AS $$
BEGIN
  IF tg_event = 'ddl_command_end' THEN
    INSERT INTO hasteward_aids.checked SELECT DISTINCT k.conrelid, true FROM pg_constraint k
      JOIN pg_event_trigger_ddl_commands() c ON c.classid = 'pg_class'::regclass AND c.objid = k.conrelid
      WHERE k.contype = 'c' AND EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_constraint'::regclass
        AND objid = k.oid AND refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass))
      ON CONFLICT (id) DO UPDATE SET shown = true;
    IF EXISTS (SELECT FROM hasteward_aids.checked WHERE shown) THEN
      UPDATE pg_class c SET relchecks = 0 FROM hasteward_aids.checked WHERE id = c.oid AND shown;
      UPDATE hasteward_aids.checked SET shown = false WHERE shown;
    END IF;
  ELSIF strpos(current_query(), 'INHERITS') > 0 THEN
    UPDATE hasteward_aids.checked SET shown = true FROM pg_class c
      WHERE c.oid = id AND strpos(current_query(), quote_ident(c.relname)) > 0;
    UPDATE pg_class c SET relchecks = (SELECT count(*) FROM pg_constraint k WHERE k.conrelid = c.oid AND k.contype = 'c') FROM hasteward_aids.checked WHERE id = c.oid AND shown;
  END IF;
END
$$;
ALTER FUNCTION hasteward_aids.checks() OWNER TO postgres;
CREATE FUNCTION hasteward_aids.extend() RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE x record;
BEGIN
  FOR x IN SELECT * FROM hasteward_aids.extensions WHERE NOT made ORDER BY n LOOP
    EXIT WHEN x.space IS NOT NULL AND to_regnamespace(quote_ident(x.space)) IS NULL;
    IF NOT (SELECT rolsuper FROM pg_roles WHERE oid = '"hasteward_load_20260102T045005Z"'::regrole)
        AND (EXISTS (SELECT FROM pg_proc WHERE proowner = '"hasteward_load_20260102T045005Z"'::regrole)
        OR EXISTS (SELECT FROM pg_operator WHERE oprowner = '"hasteward_load_20260102T045005Z"'::regrole)) THEN
      RAISE insufficient_privilege USING MESSAGE = 'content came before the schema of extension ' || x.name;
    END IF;
    -- what its script grants there is noted for good, with the schema's owner
    IF x.space <> 'pg_catalog' THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO CURRENT_USER', x.space);
    END IF;
    EXECUTE format('CREATE EXTENSION IF NOT EXISTS %I', x.name)
      || coalesce(' SCHEMA ' || quote_ident(x.space), '')
      || coalesce(' VERSION ' || quote_literal(x.version), '');
    IF x.space <> 'pg_catalog' THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO %s', x.space, '"hasteward_load_20260102T045005Z"');
    END IF;
    UPDATE hasteward_aids.extensions SET made = true WHERE n = x.n;
    PERFORM hasteward_aids.give(x.name, '"hasteward_load_20260102T045005Z"');
  END LOOP;
END
$$;
ALTER FUNCTION hasteward_aids.extend() OWNER TO postgres;
CREATE FUNCTION hasteward_aids.give(extension name, whom text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE t record;
BEGIN
  UPDATE pg_extension SET extowner = whom::regrole WHERE extname = extension;
  FOR t IN SELECT c.oid::regclass AS relation, f.oid, f.fdwname, f.fdwacl, n.nspname
    FROM pg_extension x
    JOIN pg_depend d ON d.refclassid = 'pg_extension'::regclass AND d.refobjid = x.oid AND d.deptype = 'e'
    LEFT JOIN pg_class c ON d.classid = 'pg_class'::regclass AND c.oid = d.objid
      AND (c.relkind IN ('r', 'p') OR c.relkind = 'S' AND NOT EXISTS (SELECT FROM pg_depend o
        WHERE o.classid = d.classid AND o.objid = d.objid AND o.deptype IN ('a', 'i')))
    LEFT JOIN pg_foreign_data_wrapper f ON d.classid = 'pg_foreign_data_wrapper'::regclass AND f.oid = d.objid
    LEFT JOIN pg_namespace n ON d.classid = 'pg_namespace'::regclass AND n.oid = d.objid
    WHERE x.extname = extension AND (c.oid IS NOT NULL OR f.oid IS NOT NULL OR n.oid IS NOT NULL)
  LOOP
    IF t.relation IS NOT NULL THEN
      EXECUTE format('ALTER TABLE %s OWNER TO %s', t.relation, whom);
    ELSIF t.nspname IS NOT NULL THEN
      EXECUTE format('ALTER SCHEMA %I OWNER TO %s', t.nspname, whom);
    ELSIF NOT (SELECT rolsuper FROM pg_roles WHERE oid = whom::regrole) THEN
      INSERT INTO hasteward_aids.wrappers
        VALUES (t.oid, t.fdwacl, format('REVOKE USAGE ON FOREIGN DATA WRAPPER %I FROM %s', t.fdwname, whom));
      EXECUTE format('GRANT USAGE ON FOREIGN DATA WRAPPER %I TO %s', t.fdwname, whom);
    END IF;
  END LOOP;
END
$$;
ALTER FUNCTION hasteward_aids.give(extension name, whom text) OWNER TO postgres;
CREATE FUNCTION hasteward_aids.path() RETURNS event_trigger
    LANGUAGE plpgsql
    AS $$
DECLARE now text := pg_catalog.current_setting('search_path');
BEGIN
  IF tg_event = 'ddl_command_end' AND now = '' THEN
    PERFORM hasteward_aids.widen();
  ELSIF tg_event = 'ddl_command_start' AND now LIKE '%hasteward_wide'
      AND tg_tag NOT IN ('CREATE INDEX', 'ALTER TABLE')
      AND NOT (tg_tag IN ('CREATE TABLE', 'CREATE FOREIGN TABLE')
        AND pg_catalog.current_query() ~ 'GENERATED ALWAYS AS [(]|PARTITION (BY|OF) ') THEN
    PERFORM pg_catalog.set_config('search_path', '', false);
  END IF;
END
$$;
ALTER FUNCTION hasteward_aids.path() OWNER TO postgres;
CREATE FUNCTION hasteward_aids.schemas() RETURNS event_trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET jit TO 'off'
    AS $$
BEGIN
  IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE NOT in_extension) THEN
    PERFORM hasteward_aids.extend();
  END IF;
END
$$;
ALTER FUNCTION hasteward_aids.schemas() OWNER TO postgres;
CREATE FUNCTION hasteward_aids.views() RETURNS event_trigger
    LANGUAGE plpgsql
    AS $_$
DECLARE wanted text := pg_catalog.substring(pg_catalog.current_query(), 'REFRESH MATERIALIZED VIEW (.*);$');
  noted hasteward_aids.views;
BEGIN
  IF wanted IS NULL THEN
    RETURN;
  ELSIF tg_event = 'ddl_command_start' THEN
    INSERT INTO hasteward_aids.views (id, space, name) SELECT c.oid, n.nspname, c.relname FROM pg_catalog.pg_class c
      JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = wanted::pg_catalog.regclass;
    EXECUTE pg_catalog.format('ALTER MATERIALIZED VIEW %s RENAME TO hasteward_noted', wanted);
    EXECUTE pg_catalog.format('CREATE MATERIALIZED VIEW %s AS SELECT 1 AS n WITH NO DATA', wanted);
  ELSE
    EXECUTE pg_catalog.format('DROP MATERIALIZED VIEW %s', wanted);
    SELECT * INTO noted FROM hasteward_aids.views ORDER BY n DESC LIMIT 1;
    EXECUTE pg_catalog.format('ALTER MATERIALIZED VIEW %I.hasteward_noted RENAME TO %I',
      noted.space, noted.name);
  END IF;
END
$_$;
ALTER FUNCTION hasteward_aids.views() OWNER TO postgres;
CREATE FUNCTION hasteward_aids.widen() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
  RESET search_path;
  PERFORM pg_catalog.set_config('search_path', pg_catalog.concat_ws(', ', 'pg_catalog', '"app"',
    nullif(pg_catalog.current_setting('search_path'), ''), NULL, 'hasteward_wide'), false);
END
$$;
ALTER FUNCTION hasteward_aids.widen() OWNER TO postgres;
CREATE TABLE hasteward_aids.broken (
    what text
);
ALTER TABLE hasteward_aids.broken OWNER TO postgres;
CREATE TABLE hasteward_aids.checked (
    id oid NOT NULL,
    shown boolean NOT NULL
);
ALTER TABLE hasteward_aids.checked OWNER TO postgres;
CREATE TABLE hasteward_aids.extensions (
    n integer NOT NULL,
    name name,
    space name,
    version text,
    made boolean
);
ALTER TABLE hasteward_aids.extensions OWNER TO postgres;
CREATE SEQUENCE hasteward_aids.extensions_n_seq
    AS integer
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER TABLE hasteward_aids.extensions_n_seq OWNER TO postgres;
ALTER SEQUENCE hasteward_aids.extensions_n_seq OWNED BY hasteward_aids.extensions.n;
CREATE TABLE hasteward_aids.lent (
    there text,
    back text
);
ALTER TABLE hasteward_aids.lent OWNER TO postgres;
CREATE TABLE hasteward_aids.views (
    n integer NOT NULL,
    id oid,
    space name,
    name name
);
ALTER TABLE hasteward_aids.views OWNER TO postgres;
CREATE SEQUENCE hasteward_aids.views_n_seq
    AS integer
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER TABLE hasteward_aids.views_n_seq OWNER TO postgres;
ALTER SEQUENCE hasteward_aids.views_n_seq OWNED BY hasteward_aids.views.n;
CREATE TABLE hasteward_aids.wrappers (
    id oid,
    acl aclitem[],
    back text
);
ALTER TABLE hasteward_aids.wrappers OWNER TO postgres;
CREATE TABLE public.t (
    id integer NOT NULL,
    v text
);
ALTER TABLE public.t OWNER TO "hasteward_load_20260102T045005Z";
ALTER TABLE ONLY hasteward_aids.extensions ALTER COLUMN n SET DEFAULT nextval('hasteward_aids.extensions_n_seq'::regclass);
ALTER TABLE ONLY hasteward_aids.views ALTER COLUMN n SET DEFAULT nextval('hasteward_aids.views_n_seq'::regclass);
COPY hasteward_aids.broken (what) FROM stdin;
\.
COPY hasteward_aids.checked (id, shown) FROM stdin;
\.
COPY hasteward_aids.extensions (n, name, space, version, made) FROM stdin;
\.
COPY hasteward_aids.lent (there, back) FROM stdin;
\.
COPY hasteward_aids.views (n, id, space, name) FROM stdin;
\.
COPY hasteward_aids.wrappers (id, acl, back) FROM stdin;
\.
COPY public.t (id, v) FROM stdin;
1	one
2	two
\.
SELECT pg_catalog.setval('hasteward_aids.extensions_n_seq', 1, false);
SELECT pg_catalog.setval('hasteward_aids.views_n_seq', 1, false);
ALTER TABLE ONLY hasteward_aids.checked
    ADD CONSTRAINT checked_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.t
    ADD CONSTRAINT t_pkey PRIMARY KEY (id);
REVOKE CONNECT,TEMPORARY ON DATABASE app FROM PUBLIC;
GRANT USAGE ON SCHEMA hasteward_aids TO PUBLIC;
GRANT SELECT,INSERT ON TABLE hasteward_aids.broken TO PUBLIC;
GRANT SELECT ON TABLE hasteward_aids.checked TO PUBLIC;
GRANT SELECT,INSERT ON TABLE hasteward_aids.views TO PUBLIC;
GRANT USAGE ON SEQUENCE hasteward_aids.views_n_seq TO PUBLIC;
CREATE EVENT TRIGGER hasteward_checks_ddl_command_end ON ddl_command_end
         WHEN TAG IN ('CREATE TABLE', 'CREATE FOREIGN TABLE', 'ALTER TABLE')
   EXECUTE FUNCTION hasteward_aids.checks();
ALTER EVENT TRIGGER hasteward_checks_ddl_command_end ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_checks_ddl_command_end OWNER TO postgres;
CREATE EVENT TRIGGER hasteward_checks_ddl_command_start ON ddl_command_start
         WHEN TAG IN ('CREATE TABLE')
   EXECUTE FUNCTION hasteward_aids.checks();
ALTER EVENT TRIGGER hasteward_checks_ddl_command_start ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_checks_ddl_command_start OWNER TO postgres;
CREATE EVENT TRIGGER hasteward_path_ddl_command_end ON ddl_command_end
   EXECUTE FUNCTION hasteward_aids.path();
ALTER EVENT TRIGGER hasteward_path_ddl_command_end ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_path_ddl_command_end OWNER TO postgres;
CREATE EVENT TRIGGER hasteward_path_ddl_command_start ON ddl_command_start
   EXECUTE FUNCTION hasteward_aids.path();
ALTER EVENT TRIGGER hasteward_path_ddl_command_start ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_path_ddl_command_start OWNER TO postgres;
CREATE EVENT TRIGGER hasteward_schemas_ddl_command_end ON ddl_command_end
         WHEN TAG IN ('CREATE SCHEMA')
   EXECUTE FUNCTION hasteward_aids.schemas();
ALTER EVENT TRIGGER hasteward_schemas_ddl_command_end ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_schemas_ddl_command_end OWNER TO postgres;
CREATE EVENT TRIGGER hasteward_views_ddl_command_end ON ddl_command_end
         WHEN TAG IN ('REFRESH MATERIALIZED VIEW')
   EXECUTE FUNCTION hasteward_aids.views();
ALTER EVENT TRIGGER hasteward_views_ddl_command_end ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_views_ddl_command_end OWNER TO postgres;
CREATE EVENT TRIGGER hasteward_views_ddl_command_start ON ddl_command_start
         WHEN TAG IN ('REFRESH MATERIALIZED VIEW')
   EXECUTE FUNCTION hasteward_aids.views();
ALTER EVENT TRIGGER hasteward_views_ddl_command_start ENABLE ALWAYS;
ALTER EVENT TRIGGER hasteward_views_ddl_command_start OWNER TO postgres;
