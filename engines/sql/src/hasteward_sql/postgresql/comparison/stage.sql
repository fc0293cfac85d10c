-- Make an empty temporary table for each step, with the types of the live table.
-- A script has this on one line and without the comments, each of which must have a line to itself.
DO $stage$
DECLARE
    step record;
    selected text;
BEGIN
    IF current_database() <> current_setting('hasteward.database') THEN
        RAISE 'Nothing was changed. This file is for database %, but this is database %.',
            current_setting('hasteward.database'), current_database()
            USING HINT = 'To apply it here, change hasteward.database at the top of the file.';
    END IF;
    IF (SELECT setting FROM pg_settings WHERE name = 'session_replication_role') = 'replica' THEN
        RAISE 'Nothing was changed. This session has the replication role "replica", which checks no foreign keys.';
    END IF;

    FOR step IN
        SELECT number, name, relkind, columns || restored AS fields FROM pg_temp.hasteward_steps
        CROSS JOIN format('%I.%I', schema_name, table_name) AS name
        LEFT JOIN pg_class ON oid = to_regclass(name) ORDER BY number
    LOOP
        BEGIN
            IF step.relkind IS NULL OR step.relkind NOT IN ('r', 'p') THEN
                RAISE 'it is gone, or is no longer an ordinary table';
            END IF;
            -- coalesce removes domains and lengths, so that no value is rounded before it is compared.
            SELECT string_agg(format('coalesce(live.%I, NULL) AS c%s', name, place), ', ' ORDER BY place)
            INTO selected FROM unnest(step.fields) WITH ORDINALITY AS field (name, place);
            EXECUTE format(
                'CREATE TEMPORARY TABLE hasteward_step_%s ON COMMIT DROP AS SELECT %s FROM ONLY %s AS live LIMIT 0',
                step.number, selected, step.name);
        EXCEPTION WHEN OTHERS THEN
            RAISE 'Nothing was changed. Table %: %.', step.name, SQLERRM USING ERRCODE = SQLSTATE;
        END;
    END LOOP;
END $stage$;
