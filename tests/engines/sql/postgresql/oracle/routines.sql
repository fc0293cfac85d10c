-- Routines and operators that are hard to name: overloaded, with results in their arguments, or half made.
CREATE PROCEDURE p(IN a int, INOUT b int) LANGUAGE sql AS 'SELECT $2';
CREATE PROCEDURE p(IN a int, OUT b int, OUT c int) LANGUAGE sql AS 'SELECT $1, $1';
CREATE PROCEDURE p(IN a int, VARIADIC b text[]) LANGUAGE sql AS 'SELECT 1';
GRANT EXECUTE ON PROCEDURE p(int, int) TO app;
REVOKE ALL ON PROCEDURE p(int, OUT int, OUT int) FROM PUBLIC;
ALTER PROCEDURE p(int, OUT int, OUT int) OWNER TO app;
CREATE FUNCTION "Odd ""name"""("in" int, OUT "a b" text) LANGUAGE sql SET search_path = public, pg_temp AS 'SELECT $1::text';
CREATE FUNCTION same(boolean, boolean) RETURNS boolean LANGUAGE sql IMMUTABLE AS 'SELECT $1 = $2';
-- the negator is never made itself
CREATE OPERATOR === (LEFTARG = boolean, RIGHTARG = boolean, FUNCTION = same, COMMUTATOR = ===, NEGATOR = !==);
ALTER OPERATOR === (boolean, boolean) OWNER TO app;
CREATE FUNCTION last(numeric, numeric) RETURNS numeric LANGUAGE sql IMMUTABLE AS 'SELECT $2';
CREATE AGGREGATE last_of(numeric) (sfunc = last, stype = numeric);
CREATE AGGREGATE hypothetical(numeric ORDER BY numeric) (sfunc = last, stype = numeric, hypothetical);
REVOKE ALL ON FUNCTION last_of(numeric) FROM PUBLIC;
ALTER AGGREGATE hypothetical(numeric ORDER BY numeric) OWNER TO app;
CREATE FUNCTION atomic(p int) RETURNS int LANGUAGE sql BEGIN ATOMIC SELECT p + 1; END;
