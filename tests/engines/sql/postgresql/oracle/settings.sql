-- Database-level properties and settings.
ALTER DATABASE settings SET work_mem = '6MB';
ALTER ROLE app IN DATABASE settings SET statement_timeout = 0;
ALTER ROLE postgres IN DATABASE settings SET work_mem = '7MB';
COMMENT ON DATABASE settings IS 'x';
ALTER DATABASE settings CONNECTION LIMIT 7;
REVOKE CONNECT ON DATABASE settings FROM PUBLIC;
GRANT TEMP ON DATABASE settings TO app;
