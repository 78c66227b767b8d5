-- Valid PostgreSQL statements either work or fail with 0A000.
CREATE TABLE un_point (x int, y int);
> CREATE TABLE
CREATE TABLE un_shape (center un_point);
> ERROR 0A000
CREATE FUNCTION un_origin() RETURNS un_point LANGUAGE sql AS 'SELECT 0, 0';
> ERROR 0A000
CREATE TABLE un_shape (center un_missing);
> ERROR 42704
CREATE FUNCTION un_in(cstring) RETURNS un_missing LANGUAGE internal AS 'textin';
> ERROR 0A000
CREATE TABLE un_rounded (n numeric(4, -2));
> ERROR 0A000
CREATE TABLE un_docs (tags int[], doc jsonb, n numeric, took interval);
> CREATE TABLE
CREATE UNIQUE INDEX ON un_docs (tags);
> ERROR 0A000
CREATE INDEX ON un_docs (doc);
> ERROR 0A000
CREATE INDEX ON un_docs (took);
> CREATE INDEX
INSERT INTO un_docs (n) VALUES (1e60);
> ERROR 0A000
UPDATE pg_class SET relpages = 1;
> ERROR 0A000
WITH RECURSIVE a AS (INSERT INTO un_point SELECT * FROM b RETURNING *), b AS (DELETE FROM un_point RETURNING *) SELECT 1;
> ERROR 0A000
WITH RECURSIVE r(n) AS (WITH r(n) AS (SELECT 1) SELECT n FROM r) SELECT * FROM r;
> ERROR 0A000
SELECT 1 FROM un_point p JOIN (un_point p CROSS JOIN un_docs) j ON true;
> ERROR 0A000
SELECT percentile_disc(ARRAY[[0.1], [0.9]]) WITHIN GROUP (ORDER BY x) FROM un_point;
> ERROR 0A000

-- Dates and times at the limits, and rare notations.
SELECT date '5874897-12-31' - 1, timestamptz '4714-11-23 22:00-02 BC', timestamptz 'J2460000-03', timestamptz '2024-01-01 00:00+02:';
> 5874897-12-30|4714-11-24 00:00:00+00 BC|2023-02-24 03:00:00+00|2023-12-31 22:00:00+00
SELECT timestamp '294260-01-01';
> ERROR 0A000
SELECT timestamp '294277-01-01';
> ERROR 22008
SELECT timestamptz '2024-01-01 00:00 NPT';
> ERROR 0A000
SELECT now() AT TIME ZONE 'wat';
> ERROR 0A000
SELECT timestamp 'J2460000.25';
> ERROR 0A000
SELECT date 'Y2024M01D02';
> ERROR 0A000

-- ON CONFLICT infers an index from a set of expressions.
CREATE TABLE un_names (name text, live bool);
> CREATE TABLE
CREATE UNIQUE INDEX ON un_names (lower(name)) WHERE live;
> CREATE INDEX
INSERT INTO un_names VALUES ('A', true), ('a', true) ON CONFLICT (lower(name), lower(name)) WHERE live DO NOTHING;
> INSERT 0 1
INSERT INTO un_names VALUES ('a', true) ON CONFLICT (lower(name)) WHERE live AND name > '' DO NOTHING;
> ERROR 0A000
INSERT INTO un_names VALUES ('a', true) ON CONFLICT (upper(name)) WHERE live DO NOTHING;
> ERROR 42P10

-- An index on a temporary table has no effect, so it cannot be unique.
CREATE TEMPORARY TABLE un_scratch (n int);
> CREATE TABLE
CREATE UNIQUE INDEX ON un_scratch (n);
> ERROR 0A000
CREATE INDEX un_scratch_n ON un_scratch (n);
> CREATE INDEX
DROP INDEX un_scratch_n;
> DROP INDEX
DROP INDEX un_scratch_n;
> ERROR 42704
DROP TABLE un_point, un_docs, un_names, un_scratch;
> DROP TABLE
