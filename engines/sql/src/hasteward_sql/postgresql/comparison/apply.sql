-- Check the live rows, write the rows above, and check the result. Only this statement changes your tables.
DO $apply$
DECLARE
    strike CONSTANT text := 'Remove the line of that row from the file, or compare again.';
    step record;
    child record;
    skipped record;
    skip_hint text;
    is_ours boolean;
    has_other_key boolean;
    surplus bigint;
    subject text;
    row_key text;
    total bigint;
    differing text[];
    assignments text;
    is_rewritten boolean := false;
    report text[] := array(SELECT 'sequence ' || note
        FROM unnest(string_to_array(rtrim(current_setting('hasteward.sequences'), '+'), E'\n')) AS note WHERE note <> '');
    error_table text;
    error_detail text;
    error_hint text;
BEGIN
    SET CONSTRAINTS ALL DEFERRED;

    -- No other session sees these triggers disabled: they are enabled again before the commit.
    FOR skipped IN SELECT * FROM pg_temp.hasteward_triggers WHERE is_skipped LOOP
        subject := skipped.relation;
        EXECUTE format('ALTER TABLE ONLY %s DISABLE TRIGGER %I', skipped.relation, skipped.name);
    END LOOP;

    -- Stop if a row has changed since the comparison.
    FOR step IN SELECT * FROM pg_temp.hasteward_plan ORDER BY number LOOP
        subject := step.name;
        -- The statistics may say that the live table is empty. This index and OFFSET 0 prevent quadratic joins.
        EXECUTE format('CREATE INDEX ON pg_temp.hasteward_step_%s (%s)', step.number, step.key_fields);
        EXECUTE format('ANALYZE pg_temp.hasteward_step_%s (%s)', step.number, step.key_fields);
        IF step.action = 'insert' THEN
            EXECUTE format('SELECT min(%s) FROM %s JOIN %s ON %s', step.key, step.staged, step.live, step.same_key)
                INTO row_key;
            IF row_key IS NOT NULL THEN
                RAISE 'the key of a missing row exists now' USING HINT = 'Was this file applied already? ' || strike;
            END IF;
            CONTINUE;
        END IF;
        EXECUTE format('SELECT count(*) FROM (SELECT FROM %s JOIN %s ON %s FOR NO KEY UPDATE OF live) AS locked',
            step.staged, step.live, step.same_key);
        EXECUTE format('SELECT min(%s) FROM %s WHERE NOT EXISTS (SELECT FROM %s WHERE %s OFFSET 0)',
            step.key, step.staged, step.live, step.same_key) INTO row_key;
        IF row_key IS NOT NULL THEN
            RAISE 'a row to update is gone' USING HINT = strike;
        END IF;
        EXECUTE format('SELECT min(%s) FROM %s JOIN %s ON %s WHERE %s',
            step.key, step.staged, step.live, step.same_key, step.differs_before) INTO row_key;
        IF row_key IS NOT NULL THEN
            RAISE 'a row has changed since the comparison' USING HINT = strike
                || ' With hasteward.check_whole_rows = off at the top, only the columns to put back are checked.';
        END IF;
    END LOOP;

    -- A row that has a missing row's unique value by now is not the work of a trigger.
    FOR child IN SELECT * FROM pg_temp.hasteward_plan JOIN pg_temp.hasteward_matches USING (number) LOOP
        EXECUTE format('SELECT count(*) FROM %s WHERE EXISTS (SELECT FROM %s WHERE %s OFFSET 0)',
            child.staged, child.live, child.condition) INTO total;
        UPDATE pg_temp.hasteward_matches SET was_taken = total > 0
        WHERE number = child.number AND condition = child.condition;
    END LOOP;
    SELECT ' If a trigger is in the way, name it in hasteward.skip_triggers at the top. These can fire: '
        || string_agg(DISTINCT name, ', ') || '.' INTO skip_hint FROM pg_temp.hasteward_triggers WHERE NOT is_skipped;

    -- Write. The steps of a batch refer to each other, so they are one statement, at whose end keys are checked.
    CREATE TEMPORARY TABLE hasteward_created (number int, staged_row tid, PRIMARY KEY (number, staged_row)) ON COMMIT DROP;
    FOR step IN
        SELECT batch, string_agg(DISTINCT name, ', ') AS names,
            CASE WHEN count(*) = 1 THEN min(command) ELSE format('WITH %s %s',
                string_agg(format('step_%s AS (%s RETURNING 1)', number, command), ', '),
                string_agg(format('SELECT count(*) FROM step_%s', number), ' UNION ALL ' ORDER BY number))
            END AS command
        FROM pg_temp.hasteward_plan, LATERAL (
            SELECT CASE action
                WHEN 'insert' THEN format('INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s WHERE NOT EXISTS'
                    ' (SELECT FROM pg_temp.hasteward_created WHERE number = %s AND staged_row = staged.id OFFSET 0)',
                    name, written_columns, written_values, staged, number)
                ELSE format('UPDATE %s SET %s FROM %s WHERE %s', live, written_pairs, staged, same_key)
            END AS command
        ) AS commands
        GROUP BY batch ORDER BY batch
    LOOP
        subject := step.names;
        -- A parent's trigger may have created a missing row, such as a user's profile. That row is not inserted.
        -- It gets the reviewed key here, and the other reviewed values below.
        FOR child IN
            SELECT * FROM pg_temp.hasteward_plan JOIN pg_temp.hasteward_matches USING (number)
            JOIN pg_temp.hasteward_growth USING (number) WHERE batch = step.batch AND added > 0 AND NOT was_taken
        LOOP
            EXECUTE format('CREATE INDEX ON pg_temp.hasteward_step_%s (%s)', child.number, child.unique_fields);
            EXECUTE format('ANALYZE pg_temp.hasteward_step_%s (%s)', child.number, child.unique_fields);
            -- A row that is visible while its transaction is in progress was written by this transaction.
            EXECUTE format('WITH created AS ('
                    'SELECT staged.id, live.xmin AS writer, %s AS has_key FROM %s JOIN %s ON %s'
                '), noted AS ('
                    'INSERT INTO pg_temp.hasteward_created SELECT $1, id FROM created ON CONFLICT DO NOTHING'
                ') SELECT bool_and(txid_status(txid_current() - age(writer)) = ''in progress''), bool_or(NOT has_key)'
                ' FROM created', child.same_key, child.staged, child.live, child.condition)
                INTO is_ours, has_other_key USING child.number;
            IF NOT is_ours THEN
                RAISE 'another session has just taken a unique value of a missing row' USING HINT = 'Compare again.';
            END IF;
            IF has_other_key THEN
                EXECUTE format('UPDATE %s SET %s FROM %s WHERE %s AND EXISTS'
                    ' (SELECT FROM pg_temp.hasteward_created WHERE number = $1 AND staged_row = staged.id OFFSET 0)',
                    child.live, child.key_pairs, child.staged, child.condition) USING child.number;
            END IF;
        END LOOP;
        EXECUTE step.command;
    END LOOP;
    SET CONSTRAINTS ALL IMMEDIATE;

    -- A trigger may have stamped a row, or counted a child twice. Write those values once more, children first.
    FOR step IN SELECT * FROM pg_temp.hasteward_plan ORDER BY number DESC LOOP
        subject := step.name;
        EXECUTE format('SELECT %s FROM %s JOIN %s ON %s WHERE %s',
            step.differing_columns, step.staged, step.live, step.same_key, step.differs_after) INTO differing;
        CONTINUE WHEN cardinality(differing) = 0;
        SELECT string_agg(format('%I = %s', name, staged), ', ') INTO assignments
        FROM pg_temp.hasteward_fields WHERE number = step.number AND is_written AND name = ANY (differing);
        is_rewritten := true;
        BEGIN
            EXECUTE format('UPDATE %s SET %s FROM %s WHERE %s AND %s',
                step.live, assignments, step.staged, step.same_key, step.differs_after);
        EXCEPTION WHEN raise_exception OR insufficient_privilege OR feature_not_supported THEN
            NULL; -- The table allows no updates. The next check reports the columns.
        END;
    END LOOP;

    -- Stop if a trigger has added rows that no unique key ties to the reviewed rows: they may be duplicates.
    FOR step IN
        SELECT * FROM pg_temp.hasteward_plan JOIN pg_temp.hasteward_growth USING (number)
        WHERE action = 'insert' ORDER BY number
    LOOP
        subject := step.name;
        EXECUTE format('SELECT count(*) FROM %s', step.staged) INTO total;
        surplus := step.added - total;
        CONTINUE WHEN total = 0 OR surplus <= 0;
        IF NOT current_setting('hasteward.accept_trigger_changes')::boolean THEN
            RAISE 'a trigger has added rows (%) beside those in this file, which may be duplicates', surplus
                USING HINT = 'To keep them too, set hasteward.accept_trigger_changes = on at the top.';
        END IF;
        report := report || format('%s: accepted %s added by a trigger', step.name, surplus);
    END LOOP;

    -- Stop unless the stored rows are the reviewed rows.
    FOR step IN SELECT * FROM pg_temp.hasteward_plan ORDER BY number LOOP
        subject := step.name;
        EXECUTE format('SELECT min(%s) FROM %s WHERE NOT EXISTS (SELECT FROM %s WHERE %s OFFSET 0)',
            step.key, step.staged, step.live, step.same_key) INTO row_key;
        IF row_key IS NOT NULL THEN
            RAISE 'a trigger or rule has discarded a row, or changed its key' USING HINT = strike;
        END IF;
        EXECUTE format('SELECT count(*) FROM %s', step.staged) INTO total;
        report := report || format('%s: %s %s', step.name, total,
            CASE step.action WHEN 'insert' THEN 'inserted' ELSE format('updated (%s)', step.written_columns) END);
        CONTINUE WHEN NOT is_rewritten;
        EXECUTE format('SELECT %s FROM %s JOIN %s ON %s WHERE %s',
            step.differing_columns, step.staged, step.live, step.same_key, step.differs_after) INTO differing;
        CONTINUE WHEN cardinality(differing) = 0;
        IF NOT current_setting('hasteward.accept_trigger_changes')::boolean THEN
            RAISE 'a trigger or the column''s type has changed the values of %', array_to_string(differing, ', ')
                USING HINT = 'To keep the changed values, set hasteward.accept_trigger_changes = on at the top.';
        END IF;
        report := report || format('%s: accepted changed values of %s', step.name, array_to_string(differing, ', '));
    END LOOP;

    FOR skipped IN SELECT * FROM pg_temp.hasteward_triggers WHERE is_skipped LOOP
        EXECUTE format('ALTER TABLE ONLY %s ENABLE %s TRIGGER %I',
            skipped.relation, CASE WHEN skipped.fires_always THEN 'ALWAYS' END, skipped.name);
    END LOOP;
    PERFORM set_config('hasteward.report', array_to_string(report || 'Committed.'::text, E'\n'), true);
EXCEPTION WHEN OTHERS THEN
    GET STACKED DIAGNOSTICS
        error_table = TABLE_NAME, error_detail = PG_EXCEPTION_DETAIL, error_hint = PG_EXCEPTION_HINT;
    RAISE 'Nothing was changed. Table %: %.', coalesce(nullif(error_table, ''), subject), SQLERRM USING
        ERRCODE = SQLSTATE,
        DETAIL = coalesce('The row has the key ' || row_key || '.', nullif(error_detail, ''), 'Rolled back.'),
        HINT = coalesce(nullif(error_hint, ''), 'Fix the cause or remove the rows from the file, and apply it again.')
            || coalesce(skip_hint, '');
-- The rest is one line, so that a file that lacks its last lines changes nothing, even with psql -1.
END $apply$; SELECT current_setting('hasteward.report') AS hasteward_report \gset \\ COMMIT; \echo :hasteward_report \endif
