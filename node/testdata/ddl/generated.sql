-- Generated columns are computed when rows are written.
CREATE TABLE g (a int, b text, double int GENERATED ALWAYS AS (a * 2) STORED, low text GENERATED ALWAYS AS (lower(b)) STORED)
> CREATE TABLE
INSERT INTO g VALUES (1, 'ONE'), (2, 'Two') RETURNING double, low
> 2|one
> 4|two
INSERT INTO g (a, double) VALUES (3, DEFAULT)
> INSERT 0 1
INSERT INTO g (a, double) VALUES (3, 6)
> ERROR 428C9
INSERT INTO g SELECT 5, 'Five'
> INSERT 0 1
UPDATE g SET a = a * 10 WHERE a = 1 RETURNING a, double, low
> 10|20|one
UPDATE g SET double = 1
> ERROR 428C9
SELECT a, double, low FROM g ORDER BY a
> 2|4|two
> 3|6|NULL
> 5|10|five
> 10|20|one
SELECT attname, attgenerated, pg_get_expr(adbin, adrelid) FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attrelid = 'g'::regclass AND attnum > 2 ORDER BY attnum
> double|s|a * 2
> low|s|lower(b)
SELECT is_generated, generation_expression, column_default FROM information_schema.columns WHERE table_name = 'g' AND column_name = 'double'
> ALWAYS|a * 2|NULL
ALTER TABLE g ADD c text GENERATED ALWAYS AS (b || a) STORED
> ALTER TABLE
SELECT c FROM g WHERE a = 10
> ONE10
ALTER TABLE g ADD d int GENERATED ALWAYS AS (double + 1) STORED
> ERROR 42P17
ALTER TABLE g ADD d timestamptz GENERATED ALWAYS AS (now()) STORED
> ERROR 42P17
ALTER TABLE g ALTER double SET DEFAULT 1
> ERROR 42601
ALTER TABLE g ALTER a TYPE text
> ERROR 0A000
ALTER TABLE g RENAME a TO n
> ALTER TABLE
INSERT INTO g (n, b) VALUES (7, 'x') RETURNING double, c
> 14|x7
ALTER TABLE g DROP b
> ERROR 2BP01
ALTER TABLE g DROP b CASCADE
> ALTER TABLE
ALTER TABLE g ALTER double DROP EXPRESSION
> ALTER TABLE
INSERT INTO g VALUES (8, 1)
> INSERT 0 1
SELECT * FROM g WHERE n > 6 ORDER BY n
> 7|14
> 8|1
> 10|20
DROP TABLE g
> DROP TABLE
-- A unique key on a generated column is checked when its inputs change.
CREATE TABLE g (id int PRIMARY KEY, name text, low text GENERATED ALWAYS AS (lower(name)) STORED UNIQUE)
> CREATE TABLE
INSERT INTO g VALUES (1, 'A'), (2, 'B')
> INSERT 0 2
UPDATE g SET name = 'a' WHERE id = 2
> ERROR 23505
INSERT INTO g VALUES (1, 'C') ON CONFLICT (id) DO UPDATE SET name = excluded.name RETURNING low
> c
DROP TABLE g
> DROP TABLE
-- A generated column that copies another stores its own values. No generated column may depend on
-- the writer's session.
CREATE TABLE g (a int, c int GENERATED ALWAYS AS (a) STORED)
> CREATE TABLE
BEGIN
> BEGIN
INSERT INTO g VALUES (1)
> INSERT 0 1
INSERT INTO g VALUES (2)
> INSERT 0 1
INSERT INTO g VALUES (3)
> INSERT 0 1
COMMIT
> COMMIT
SELECT a, c FROM g ORDER BY a
> 1|1
> 2|2
> 3|3
MERGE INTO g USING (VALUES (4)) v(n) ON a = n WHEN NOT MATCHED THEN INSERT (a, c) VALUES (n, 5)
> ERROR 428C9
DROP TABLE g
> DROP TABLE
CREATE TABLE g (at timestamptz, day date GENERATED ALWAYS AS (at::date) STORED)
> ERROR 42P17
CREATE TABLE g (at timestamptz, day date GENERATED ALWAYS AS ((at AT TIME ZONE 'UTC')::date) STORED)
> CREATE TABLE
DROP TABLE g
> DROP TABLE
