-- Raises the sequence `counter` past the numbers that `holders` contain, unless the application restarts it.
  step bigint; cycles bool; bound numeric; may_lock bool; upcoming numeric;
  holder record; side record; key record; far_end numeric; is_ahead text; columns text;
  question text; answer jsonb; reading jsonb; readings jsonb := '[]'; furthest numeric; previous record;
  is_concerned bool := is_together; line text;
BEGIN
  BEGIN
    SELECT seqincrement, seqcycle, CASE WHEN seqincrement > 0 THEN seqmax ELSE seqmin END,
        pg_has_role(relowner, 'USAGE') INTO step, cycles, bound, may_lock
      FROM pg_sequence JOIN pg_class ON oid = seqrelid WHERE seqrelid = counter;
    -- The function needs only USAGE, but knows nothing of a sequence that was never called.
    upcoming := pg_sequence_last_value(counter)::numeric + step;
    IF upcoming IS NULL THEN EXECUTE format('SELECT last_value FROM %s', counter) INTO upcoming; END IF;

    FOR holder IN
      SELECT h.*, a.*, format('%s%s.%I', CASE relkind WHEN 'r' THEN 'ONLY ' END, space, relname) AS live
      FROM json_to_recordset(holders) h(relation oid, name text, siblings text[], is_new bool, arriving text,
          adds bool),
        LATERAL (SELECT attnum, relkind, relname, relnamespace::regnamespace AS space,
            relowner::regrole AS owner, 2::numeric ^ (8 * nullif(attlen, -1) - 1) AS capacity,
            relforcerowsecurity AND (row_security_active(attrelid)
              OR NOT (SELECT rolsuper OR rolbypassrls FROM pg_roles WHERE oid = relowner)) AS is_hidden
          FROM pg_attribute JOIN pg_class ON oid = attrelid
          WHERE attrelid = h.relation AND attname = h.name::name OFFSET 0) a
    LOOP
      -- The holders with arriving rows come first. If none has a number ahead, nothing else is read.
      EXIT WHEN NOT (is_concerned OR holder.is_new);
      CONTINUE WHEN holder.arriving IS NULL AND holder.relkind = 'r' AND pg_relation_size(holder.relation) = 0;
      far_end := greatest(least(bound, holder.capacity), -holder.capacity);
      CONTINUE WHEN (far_end - upcoming) * step < 0;
      -- A placeholder such as 2147483647 would leave the application without any number.
      far_end := trunc(far_end) - CASE WHEN cycles THEN 0 ELSE div(far_end - upcoming, 1000) END;
      is_ahead := format('%1$I OPERATOR(pg_catalog.>=) %2$s AND %1$I OPERATOR(pg_catalog.<=) %3$s'
        ' AND pg_catalog.mod(%1$I::numeric OPERATOR(pg_catalog.-) %4$s, %5$s) OPERATOR(pg_catalog.=) 0',
        holder.name, least(upcoming, far_end), greatest(upcoming, far_end), upcoming, step);

      -- The other columns of the narrowest key tell a number's series. They are NULL without a key.
      SELECT holder.siblings AS others, true AS is_first INTO key;
      IF holder.siblings IS NULL THEN
        SELECT others, is_first INTO key FROM (
          SELECT indkey[0] = attnum AS is_first, array(
              SELECT attname::text FROM unnest(indkey[0:indnkeyatts - 1]) WITH ORDINALITY k(number, place)
                JOIN pg_attribute o ON (o.attrelid, o.attnum) = (indrelid, number)
              WHERE attname <> holder.name ORDER BY place) AS own, indrelid
            FROM (SELECT holder.relation UNION SELECT relid FROM pg_partition_tree(holder.relation)) t(member)
              JOIN pg_index ON indrelid = member AND (indisunique OR indisexclusion)
              JOIN pg_attribute ON attrelid = indrelid AND attname = holder.name::name
            WHERE attnum = ANY (indkey[0:indnkeyatts - 1]) OR 0 = ANY (indkey) AND EXISTS (
              SELECT FROM pg_depend WHERE (classid, objid, refobjid, refobjsubid)
                = ('pg_class'::regclass, indexrelid, indrelid, attnum))) keys,
          -- A number that is unique within its partition may be repeated in another.
          LATERAL (SELECT array(SELECT attname::text FROM pg_partitioned_table
              JOIN pg_attribute ON attrelid = partrelid AND attnum = ANY (partattrs)
            WHERE partrelid = holder.relation AND attname <> ALL (own || holder.name)) || own AS others) o
        ORDER BY cardinality(others) LIMIT 1;
      END IF;
      -- A column in no key that has lived with the counter raises nothing by itself, and may have no index.
      CONTINUE WHEN key.others IS NULL AND NOT holder.is_new AND has_all_keys AND readings = '[]';
      SELECT string_agg(quote_ident(name), ', ') INTO columns FROM unnest(holder.name || key.others) name;

      -- Read the rows that arrive, the rows after the command, and the rows that the counter has lived with.
      FOR side IN SELECT * FROM (VALUES
          (1, coalesce(holder.arriving, holder.live), holder.is_new, false,
            NOT holder.adds OR key.others IS NULL, holder.is_new OR holder.arriving IS NOT NULL),
          (2, format('(SELECT %1$s FROM %2$s UNION ALL SELECT %1$s FROM %3$s) AS together', columns,
              holder.live, holder.arriving), false, false, true, holder.adds AND key.others IS NOT NULL),
          (3, holder.live, false, true, false,
            holder.is_new AND holder.arriving IS NOT NULL AND key.others IS DISTINCT FROM '{}'),
          (4, holder.live, false, true, true, NOT holder.is_new AND holder.arriving IS NULL)
        ) sides(number, rows, arrives, is_before, is_after, is_needed) WHERE is_needed ORDER BY number
      LOOP
        reading := jsonb_build_object('holder', holder.relation || holder.name, 'is_first', key.is_first,
          'width', cardinality(key.others), 'is_reference', holder.siblings IS NOT NULL,
          'is_after', side.is_after, 'is_before', side.is_before OR side.number = 1 AND NOT holder.is_new);
        FOREACH question IN ARRAY ARRAY[
          format('SELECT pg_catalog.jsonb_build_object(''lowest'', pg_catalog.min(%1$I), ''highest'','
            ' pg_catalog.max(%1$I)) FROM %2$s WHERE %3$s', holder.name, side.rows, is_ahead),
          format('WITH numbers AS (SELECT %1$I::numeric AS n, %3$s AS is_ahead,'
              ' pg_catalog.jsonb_build_array(%4$s) AS series FROM %2$s WHERE %1$I IS NOT NULL),'
            ' newest AS (SELECT series AS name FROM numbers ORDER BY 1 DESC LIMIT 1),'
            ' uses AS (SELECT n, bool_or(is_ahead) AS is_ahead, count(*) AS total,'
              ' count(*) FILTER (WHERE series = name) AS own FROM numbers, newest GROUP BY n)'
            ' SELECT pg_catalog.jsonb_build_object(''series'', (TABLE newest), ''repeats'', max(total) > 1::int8,'
              ' ''repeated_share'', avg((total > own)::int),'
              ' ''series_furthest'', %5$s(n) FILTER (WHERE is_ahead)) FROM uses WHERE own > 0::int8',
            holder.name, side.rows, is_ahead,
            (SELECT string_agg(quote_ident(name), ', ') FROM unnest(key.others) name),
            CASE WHEN step > 0 THEN 'max' ELSE 'min' END)]
        LOOP
          answer := NULL;
          -- Planning a query calls the functions in the table's indexes, so a superuser asks as the table's
          -- owner, in a function that cannot switch back. The rollback takes back whatever such code has set
          -- or created, and releases the table's lock.
          BEGIN
            SET LOCAL row_security = off;
            IF holder.is_hidden THEN
              EXECUTE format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', holder.relation::regclass);
            END IF;
            -- The owner cannot read the temporary tables of a script, which writes to this table anyway.
            IF current_setting('is_superuser')::bool AND (side.rows = holder.live OR NOT is_script) THEN
              EXECUTE format('CREATE FUNCTION pg_temp.hasteward_held() RETURNS jsonb LANGUAGE plpgsql'
                ' SECURITY DEFINER AS %L; ALTER FUNCTION pg_temp.hasteward_held() OWNER TO %s',
                'DECLARE hasteward_answer jsonb; BEGIN EXECUTE ' || quote_literal(question)
                  || ' INTO hasteward_answer; RETURN hasteward_answer; END', holder.owner);
              question := 'SELECT pg_temp.hasteward_held()';
            END IF;
            IF is_load AND has_all_keys THEN EXECUTE question INTO answer;
            ELSE {ask_with_application_path}
            END IF;
            RAISE SQLSTATE 'HW001';
          EXCEPTION WHEN SQLSTATE 'HW001' THEN NULL;
            WHEN OTHERS THEN line := format('%s was not compared with %s (SQLSTATE %s)', counter,
              holder.relation::regclass, sqlstate);
          END;
          reading := reading || coalesce(answer, '{}');
          EXIT WHEN reading ->> 'highest' IS NULL OR key.others = '{}';
        END LOOP;
        IF reading ->> 'highest' IS NOT NULL THEN
          readings := readings || reading;
          is_concerned := is_concerned OR side.arrives;
        END IF;
        EXIT WHEN NOT is_concerned;
      END LOOP;
    END LOOP;

    -- Decide which numbers count. `newest` is the newest series if the application restarts the sequence.
    IF readings <> '[]' THEN
      WITH seen AS (
        SELECT *, CASE WHEN step > 0 THEN highest ELSE lowest END AS last_held
        FROM jsonb_to_recordset(readings) r(holder text, is_first bool, width int, is_reference bool,
          is_before bool, is_after bool, lowest numeric, highest numeric, series jsonb, repeats bool,
          repeated_share numeric, series_furthest numeric)),
      restart AS (
        SELECT (SELECT series FROM seen WHERE width > 0 AND NOT is_reference
            AND (is_before AND repeated_share > 0 OR NOT is_first AND repeated_share > 0.5)
          ORDER BY series DESC LIMIT 1) AS newest),
      counted AS (
        SELECT CASE
            WHEN width = 0 THEN last_held
            WHEN newest IS NULL THEN CASE WHEN width > 0 OR NOT (repeats AND has_all_keys) THEN last_held END
            WHEN width > 0 AND series >= newest AND NOT EXISTS (SELECT FROM seen closed
              WHERE closed.is_before AND NOT closed.is_reference AND closed.series = seen.series
                AND closed.series_furthest IS NOT NULL) THEN series_furthest
            END AS number,
          width IS NOT NULL OR NOT has_all_keys
            OR NOT EXISTS (SELECT FROM seen earlier WHERE earlier.is_before AND earlier.holder = seen.holder)
            AS is_reason,
          upcoming IN (lowest, highest) AS is_next
        FROM seen, restart WHERE is_after)
      SELECT CASE WHEN step > 0 THEN max(number) ELSE min(number) END INTO furthest FROM counted
      WHERE number IS NOT NULL
      HAVING bool_or(is_reason) AND (NOT cycles OR bool_or(is_next) AND min(abs(bound - number)) >= abs(step));
    END IF;

    IF furthest IS NOT NULL THEN
      -- The application may be using the sequence. This makes nextval wait, so that setval cannot go
      -- backwards, and makes setval a part of the transaction.
      IF may_lock THEN EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', counter, step); END IF;
      EXECUTE format('SELECT last_value, is_called FROM %s', counter) INTO previous;
      upcoming := previous.last_value::numeric + previous.is_called::int * step;
    END IF;
    IF (furthest - upcoming) * step >= 0 THEN
      PERFORM setval(counter, furthest::bigint);
      line := concat_ws('; ', format('%s goes on after %s, which a row holds, instead of at %s', counter,
        furthest::bigint, upcoming), line);
      IF NOT is_together THEN
        PERFORM set_config('hasteward.raised', concat_ws(' ', current_setting('hasteward.raised'),
          concat_ws(':', counter::oid, previous.last_value, previous.is_called::int, furthest::bigint)), false);
      END IF;
    END IF;
  EXCEPTION WHEN OTHERS THEN
    IF is_script THEN
      RAISE 'Nothing was changed. Sequence % could not be raised: %.', counter, sqlerrm USING ERRCODE = sqlstate;
    END IF;
    line := format('%s may be behind its rows: %s', counter, sqlerrm);
  END;
  IF line IS NOT NULL THEN {note_line} END IF;
END
