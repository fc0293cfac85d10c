-- The rows end here. Work out the statements of each step, and find the triggers that may interfere.
DO $prepare$
DECLARE
    skipped_names text[] := regexp_split_to_array(trim(current_setting('hasteward.skip_triggers')), ' *, *');
    unknown_names text;
BEGIN
    -- One row for each value in a line of a step.
    CREATE TEMPORARY TABLE hasteward_fields ON COMMIT DROP AS
    SELECT number, place, name, format('live.%I', name) AS live, format('staged.c%s', place) AS staged,
        place <= cardinality(columns) AND name = ANY (key) AS is_key,
        place > cardinality(columns) OR action = 'insert' AS is_written,
        place <= cardinality(columns)
            AND (name = ANY (restored) OR current_setting('hasteward.check_whole_rows')::boolean) AS is_checked
    FROM pg_temp.hasteward_steps, unnest(columns || restored) WITH ORDINALITY AS field (name, place);

    -- The parts of each step's statements. Values are compared as text, which is exact and works for every type.
    CREATE TEMPORARY TABLE hasteward_plan ON COMMIT DROP AS
    SELECT number, batch, action, name, oid AS relation, relkind, parts.*,
        -- Rows of partitions and of TimescaleDB's chunks belong to the table; those of other children do not.
        CASE WHEN relkind = 'r' AND EXISTS (
            SELECT FROM pg_inherits WHERE inhparent = oid AND inhrelid::regclass::text !~ '_hyper_\d+_\d+_chunk"?$'
        ) THEN 'ONLY ' ELSE '' END || name || ' AS live' AS live,
        format('(SELECT ctid AS id, * FROM pg_temp.hasteward_step_%s AS r WHERE NOT ROW(r.*) IS NULL) AS staged',
            number) AS staged
    FROM pg_temp.hasteward_steps AS steps
    CROSS JOIN format('%I.%I', schema_name, table_name) AS name
    LEFT JOIN pg_class ON oid = to_regclass(name)
    CROSS JOIN LATERAL (
        SELECT string_agg(live || ' = ' || staged, ' AND ') FILTER (WHERE is_key) AS same_key,
            format('ROW(%s)::text', string_agg(staged, ', ') FILTER (WHERE is_key)) AS key,
            string_agg('c' || place, ', ') FILTER (WHERE is_key) AS key_fields,
            string_agg(format('%I = %s', fields.name, staged), ', ') FILTER (WHERE is_key) AS key_pairs,
            string_agg(quote_ident(fields.name), ', ') FILTER (WHERE is_written) AS written_columns,
            string_agg(staged, ', ') FILTER (WHERE is_written) AS written_values,
            string_agg(format('%I = %s', fields.name, staged), ', ') FILTER (WHERE is_written) AS written_pairs,
            format('ROW(%s)::text COLLATE "C" <> ROW(%s)::text', string_agg(live, ', ') FILTER (WHERE is_checked),
                string_agg(staged, ', ') FILTER (WHERE is_checked)) AS differs_before,
            format('ROW(%s)::text COLLATE "C" <> ROW(%s)::text', string_agg(live, ', ') FILTER (WHERE is_written),
                string_agg(staged, ', ') FILTER (WHERE is_written)) AS differs_after,
            format('array_remove(ARRAY[%s], NULL)', string_agg(
                format('CASE WHEN bool_or(ROW(%s)::text COLLATE "C" <> ROW(%s)::text) THEN %L END',
                    live, staged, fields.name), ', ') FILTER (WHERE is_written)) AS differing_columns
        FROM pg_temp.hasteward_fields AS fields WHERE fields.number = steps.number
    ) AS parts;

    -- Each step's table with its partitions, and the server's count of the rows that this session has added.
    CREATE TEMPORARY TABLE hasteward_members ON COMMIT DROP AS
    WITH RECURSIVE members (number, relation) AS (
        SELECT number, relation FROM pg_temp.hasteward_plan
        UNION ALL
        SELECT number, inhrelid FROM members JOIN pg_inherits ON inhparent = relation
        JOIN pg_class ON pg_class.oid = inhrelid AND relispartition)
    SELECT *, pg_stat_get_xact_tuples_inserted(relation) - pg_stat_get_xact_tuples_deleted(relation) AS added_before
    FROM members;
    CREATE TEMPORARY VIEW hasteward_growth AS
    SELECT number,
        sum(pg_stat_get_xact_tuples_inserted(relation) - pg_stat_get_xact_tuples_deleted(relation) - added_before) AS added
    FROM pg_temp.hasteward_members GROUP BY number;

    -- The triggers of those tables that fire.
    CREATE TEMPORARY TABLE hasteward_triggers ON COMMIT DROP AS
    SELECT tgrelid::regclass AS relation, tgname::text AS name, tgenabled = 'A' AS fires_always,
        tgname = ANY (skipped_names) AS is_skipped
    FROM pg_trigger LEFT JOIN pg_constraint ON pg_constraint.oid = tgconstraint
    WHERE tgrelid IN (SELECT relation FROM pg_temp.hasteward_members) AND tgenabled IN ('O', 'A')
        AND coalesce(contype, 't') = 't';
    SELECT string_agg(typed, ', ') INTO unknown_names FROM unnest(skipped_names) AS typed
    WHERE typed <> '' AND typed NOT IN (SELECT name FROM pg_temp.hasteward_triggers);
    IF unknown_names IS NOT NULL THEN
        RAISE 'Nothing was changed. No table in this file has the enabled trigger %.', unknown_names
            USING HINT = 'Correct hasteward.skip_triggers at the top of the file.';
    END IF;

    -- The unique keys by which a row that a trigger creates is recognized as one of the missing rows.
    CREATE TEMPORARY TABLE hasteward_matches ON COMMIT DROP AS
    SELECT number, string_agg(fields.live || ' = ' || fields.staged, ' AND ') AS condition,
        string_agg('c' || place, ', ') AS unique_fields, false AS was_taken
    FROM pg_temp.hasteward_plan
    JOIN pg_index ON indrelid = relation AND indisunique AND indisvalid AND indpred IS NULL
    JOIN pg_attribute ON attrelid = relation AND attnum = ANY (indkey)
    JOIN pg_temp.hasteward_fields AS fields USING (number)
    WHERE action = 'insert' AND fields.name = attname AND EXISTS (SELECT FROM pg_temp.hasteward_triggers)
    GROUP BY number, indexrelid, indnatts HAVING count(*) = indnatts;
END $prepare$;
