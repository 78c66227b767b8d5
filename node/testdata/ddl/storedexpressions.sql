-- Type names, EXTRACT fields and keywords are not mistaken for columns with the same name.
CREATE TABLE stays (guest int, at timestamp, date date, year int, CHECK (extract(year FROM at) > 2000), CHECK (stays.at::date >= date))
> CREATE TABLE
CREATE UNIQUE INDEX nightly ON stays (guest, (at::date)) WHERE guest > 0
> CREATE INDEX
ALTER TABLE stays RENAME date TO booked
> ALTER TABLE
ALTER TABLE stays RENAME at TO arrival
> ALTER TABLE
INSERT INTO stays VALUES (1, '2024-01-01 10:00', '2024-01-02')
> ERROR 23514
ALTER TABLE stays RENAME booked TO date
> ALTER TABLE
ALTER TABLE stays DROP date, DROP year
> ALTER TABLE
INSERT INTO stays VALUES (1, '2024-01-01 10:00')
> INSERT 0 1
INSERT INTO stays VALUES (1, '2024-01-01 11:00')
> ERROR 23505
INSERT INTO stays VALUES (1, '2024-01-01 11:00') ON CONFLICT (guest, (arrival::date)) WHERE guest > 0 DO NOTHING
> INSERT 0 0
INSERT INTO stays VALUES (2, '1999-01-01')
> ERROR 23514
-- An expression's volatility depends on the functions that it calls.
CREATE TABLE quotes (current_bid int, at timestamp, tz timestamptz, date date GENERATED ALWAYS AS (at::date) STORED, ask int GENERATED ALWAYS AS (current_bid + 1) STORED)
> CREATE TABLE
INSERT INTO quotes VALUES (1, '2024-01-01 10:00') RETURNING date, ask
> 2024-01-01|2
ALTER TABLE quotes ADD b date GENERATED ALWAYS AS (current_date) STORED
> ERROR 42P17
ALTER TABLE quotes ADD b interval GENERATED ALWAYS AS (age(timestamp '2020-01-01')) STORED
> ERROR 42P17
CREATE UNIQUE INDEX ON quotes ((tz::date))
> ERROR 42P17
CREATE UNIQUE INDEX ON quotes (ask) WHERE tz > now()
> ERROR 42P17
CREATE UNIQUE INDEX ON quotes (ask, (tz AT TIME ZONE 'UTC')) WHERE tz > '2020-01-01 00:00+00'
> CREATE INDEX
ALTER TABLE quotes ADD CHECK (ask IN (SELECT 1))
> ERROR 0A000
-- A definition keeps all of its constants and casts.
CREATE TABLE listed (a int CHECK (a IN (0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 62, 63, 64, 65, 66, 67, 68, 69)), n numeric DEFAULT 1.7::int, s text DEFAULT 'abc'::varchar(2), m int DEFAULT -(-1))
> CREATE TABLE
INSERT INTO listed VALUES (69) RETURNING *
> 69|2|ab|1
INSERT INTO listed VALUES (70)
> ERROR 23514
-- Every sequence and function of an expression is a dependency, whatever the search path is.
CREATE SCHEMA numbering
> CREATE SCHEMA
CREATE SEQUENCE numbering.minor
> CREATE SEQUENCE
CREATE SEQUENCE major
> CREATE SEQUENCE
CREATE FUNCTION zero() RETURNS int LANGUAGE sql AS 'SELECT 0'
> CREATE FUNCTION
SET search_path = public, numbering
> SET
CREATE TABLE stubs (id bigint DEFAULT nextval('major') * 100 + nextval('minor') + zero())
> CREATE TABLE
RESET search_path
> RESET
INSERT INTO stubs DEFAULT VALUES RETURNING id
> 101
DROP SEQUENCE numbering.minor
> ERROR 2BP01
DROP FUNCTION zero
> ERROR 2BP01
ALTER TABLE stubs ADD b int DEFAULT nextval('absent')
> ERROR 42P01
-- The constraints of a temporary table are updated when its columns are renamed or dropped.
CREATE TEMP TABLE scratch (a int CHECK (a > 0), b int CHECK (b > 0))
> CREATE TABLE
ALTER TABLE scratch RENAME b TO c
> ALTER TABLE
ALTER TABLE scratch DROP a
> ALTER TABLE
INSERT INTO scratch VALUES (0)
> ERROR 23514
INSERT INTO scratch VALUES (5)
> INSERT 0 1
ALTER TABLE scratch ADD CHECK (c < 5)
> ERROR 23514
ALTER TABLE scratch ADD CHECK (c < 6)
> ALTER TABLE
INSERT INTO scratch VALUES (6)
> ERROR 23514
-- A type change keeps values and constraints, or fails.
CREATE TABLE words (w text CHECK (length(w) > 0), w__next int, n int CHECK (n / 2 = 0), x numeric)
> CREATE TABLE
INSERT INTO words VALUES ('123', 0, 1, 1.7)
> INSERT 0 1
ALTER TABLE words ALTER w TYPE varchar(2)
> ERROR 22001
ALTER TABLE words ALTER w TYPE int USING w::int
> ERROR 42883
ALTER TABLE words ALTER w TYPE text USING ''
> ERROR 23514
ALTER TABLE words ALTER n TYPE numeric
> ERROR 23514
ALTER TABLE words ALTER w TYPE varchar(3), ALTER x TYPE numeric USING x::int
> ALTER TABLE
SELECT * FROM words
> 123|0|1|2
ALTER TABLE words ADD y int CHECK (y IS NOT NULL)
> ERROR 23514
ALTER TABLE words ADD y int DEFAULT 1, ADD CHECK (y > 0)
> ALTER TABLE
CREATE TABLE rates (change int, commits numeric(12,6), day date, KEY (change), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING
> CREATE TABLE
PUT INTO rates VALUES (1, 1.5, '2024-01-01')
> INSERT 0 1
CREATE TAG 'rates_first' ON rates
> CREATE TAG
ALTER TABLE rates ALTER commits TYPE numeric(12,4)
> ERROR 0A000
PUT INTO rates VALUES (1, 2, '2024-01-01')
> INSERT 0 1
SELECT old_commits, new_commits, changed_columns FROM DIFF(rates, TAG 'rates_first', now())
> 1.500000|2.000000|{commits}
DROP TAG 'rates_first'
> DROP TAG
-- Permanent errors are not reported as serialization failures, and unknown options are rejected.
ALTER TABLE stays SET (time_column = arrival)
> ALTER TABLE
ALTER TABLE stays SET (time_column = guest)
> ERROR 0A000
ALTER TABLE stays SET (autovacuum_enable = off)
> ERROR 22023
ALTER TABLE stays RESET (stream.retention)
> ERROR 22023
ALTER TABLE stays ALTER guest SET (distinct_n = 1)
> ERROR 22023
CREATE INDEX ON stays (guest) WITH (fillfactr = 50)
> ERROR 22023
ALTER TABLE stays SET (toast.autovacuum_enabled = off)
> ALTER TABLE
DROP TABLE stays, quotes, listed, stubs, words, rates
> DROP TABLE
DROP FUNCTION zero
> DROP FUNCTION
DROP SEQUENCE major
> DROP SEQUENCE
DROP SCHEMA numbering CASCADE
> DROP SCHEMA
