CREATE TABLE acc (id int, owner text CHECK (owner <> ''), balance numeric(10,2) CONSTRAINT positive CHECK (balance >= 0), low int, high int, CHECK (low < high))
> CREATE TABLE
INSERT INTO acc VALUES (1, 'ann', 5, 1, 2), (2, 'bob', NULL, 1, NULL)
> INSERT 0 2
INSERT INTO acc VALUES (3, '', 5, 1, 2)
> ERROR 23514
INSERT INTO acc VALUES (3, 'eve', -5, 1, 2)
> ERROR 23514
INSERT INTO acc SELECT 3, 'eve', 5, 2, 2
> ERROR 23514
UPDATE acc SET balance = balance - 10
> ERROR 23514
UPDATE acc SET balance = balance - 1 WHERE id = 1
> UPDATE 1
SELECT conname, contype, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'acc'::regclass ORDER BY 1
> acc_check|c|CHECK ((low < high))
> acc_owner_check|c|CHECK ((owner <> ''))
> positive|c|CHECK ((balance >= 0))
ALTER TABLE acc RENAME COLUMN balance TO euros
> ALTER TABLE
INSERT INTO acc VALUES (3, 'eve', -5, 1, 2)
> ERROR 23514
ALTER TABLE acc ADD CONSTRAINT rich CHECK (euros > 100)
> ERROR 23514
ALTER TABLE acc ADD CONSTRAINT rich CHECK (euros > 100) NOT VALID
> ALTER TABLE
INSERT INTO acc VALUES (3, 'eve', 5, 1, 2)
> ERROR 23514
ALTER TABLE acc VALIDATE CONSTRAINT rich
> ERROR 23514
ALTER TABLE acc DROP CONSTRAINT rich
> ALTER TABLE
ALTER TABLE acc DROP CONSTRAINT rich
> ERROR 42704
ALTER TABLE acc DROP CONSTRAINT IF EXISTS rich
> ALTER TABLE
ALTER TABLE acc RENAME CONSTRAINT positive TO not_negative
> ALTER TABLE
ALTER TABLE acc DROP COLUMN high
> ALTER TABLE
INSERT INTO acc VALUES (3, 'eve', 5, 10)
> INSERT 0 1
ALTER TABLE acc ALTER COLUMN euros SET NOT NULL
> ERROR 23502
ALTER TABLE acc ALTER COLUMN owner SET NOT NULL
> ALTER TABLE
INSERT INTO acc VALUES (4, NULL, 5, 10)
> ERROR 23502
ALTER TABLE acc ALTER COLUMN owner DROP NOT NULL
> ALTER TABLE
-- Existing rows get the default of a new column.
ALTER TABLE acc ADD COLUMN state text NOT NULL DEFAULT 'open'
> ALTER TABLE
ALTER TABLE acc ADD COLUMN nr serial
> ALTER TABLE
ALTER TABLE acc ADD COLUMN must int NOT NULL
> ERROR 23502
SELECT id, owner, state, nr > 0 FROM acc ORDER BY 1
> 1|ann|open|t
> 2|bob|open|t
> 3|eve|open|t
SELECT count(DISTINCT nr), min(nr) FROM acc
> 3|1
INSERT INTO acc (id) VALUES (9) RETURNING state
> open
ALTER TABLE acc ALTER COLUMN id TYPE bigint USING id::bigint
> ALTER TABLE
ALTER TABLE acc ALTER COLUMN state SET DEFAULT upper('closed')
> ALTER TABLE
INSERT INTO acc (id) VALUES (10) RETURNING state
> CLOSED
ALTER TABLE acc ALTER COLUMN state DROP DEFAULT
> ALTER TABLE
INSERT INTO acc (id) VALUES (10)
> ERROR 23502
CREATE TABLE part (id int, acc int)
> CREATE TABLE
ALTER TABLE part ADD CONSTRAINT own FOREIGN KEY (id) REFERENCES part2 (id) NOT VALID
> ERROR 42P01
CREATE TABLE part2 (id int PRIMARY KEY)
> CREATE TABLE
ALTER TABLE part ADD CONSTRAINT own FOREIGN KEY (id) REFERENCES part2 (id) NOT VALID
> ALTER TABLE
ALTER TABLE part VALIDATE CONSTRAINT own
> ALTER TABLE
ALTER TABLE part SET SCHEMA public
> ALTER TABLE
DROP TABLE part, part2
> DROP TABLE
-- Unsupported features are reported as such.
CREATE TABLE k (id int[] PRIMARY KEY)
> ERROR 0A000
CREATE TABLE k (id int REFERENCES acc)
> ERROR 42830
CREATE TABLE k (id int, EXCLUDE USING gist (id WITH =))
> ERROR 0A000
INSERT INTO acc (id) VALUES (1) ON CONFLICT DO NOTHING
> ERROR 23502
CREATE TABLE k (a int CHECK (a > (SELECT 1)))
> ERROR 0A000
CREATE TABLE k (a int DEFAULT (SELECT 1))
> ERROR 0A000
CREATE TABLE k (a int CHECK (b > 1))
> ERROR 42703
CREATE TABLE k (a int DEFAULT 'x' || 'y')
> ERROR 42804
CREATE TEMP TABLE tt (a int CHECK (a > 0), at timestamptz DEFAULT now())
> CREATE TABLE
INSERT INTO tt (a) VALUES (0)
> ERROR 23514
INSERT INTO tt (a) VALUES (1) RETURNING at = now()
> t
DROP TABLE acc
> DROP TABLE
CREATE TABLE xm (id int PRIMARY KEY, v int)
> CREATE TABLE
INSERT INTO xm VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET v = excluded.v RETURNING id, v, xmax = 0
> 1|1|t
INSERT INTO xm VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET v = excluded.v RETURNING id, v, xmax = 0
> 1|2|f
INSERT INTO xm VALUES (2, 2) RETURNING *, xmax
> 2|2|0
DROP TABLE xm
> DROP TABLE

-- ALTER TABLE keeps the unique constraints of a table without a primary key.
CREATE TABLE staff (badge int UNIQUE, manager int);
> CREATE TABLE
ALTER TABLE staff ADD COLUMN desk int;
> ALTER TABLE
ALTER TABLE staff ADD FOREIGN KEY (manager) REFERENCES staff (badge);
> ALTER TABLE
INSERT INTO staff (badge) VALUES (1), (1);
> ERROR 23505
INSERT INTO staff (badge, manager) VALUES (1, 2);
> ERROR 23503
DROP TABLE staff;
> DROP TABLE
-- A cascade ends at a cycle of committed and uncommitted rows.
CREATE TABLE ring (k bigint PRIMARY KEY, parent int REFERENCES ring ON DELETE CASCADE)
> CREATE TABLE
INSERT INTO ring VALUES (1, 2), (2, 3), (3, NULL), (4, 4), (4294967296, 1)
> INSERT 0 5
UPDATE ring SET k = 5, parent = 4 WHERE k = 4
> ERROR 23503
BEGIN
> BEGIN
UPDATE ring SET parent = 1 WHERE k = 3
> UPDATE 1
DELETE FROM ring WHERE k = 1
> DELETE 1
COMMIT
> COMMIT
SELECT k FROM ring
> 4

-- The name of another table's primary key does not drop this one.
CREATE TABLE keeps_key (a int PRIMARY KEY)
> CREATE TABLE
ALTER TABLE keeps_key DROP CONSTRAINT IF EXISTS other_pkey
> ALTER TABLE
INSERT INTO keeps_key VALUES (1), (1)
> ERROR 23505
ALTER TABLE keeps_key RENAME TO drops_key
> ALTER TABLE
ALTER TABLE drops_key DROP CONSTRAINT keeps_key_pkey
> ALTER TABLE
DROP TABLE drops_key
> DROP TABLE

-- As in PostgreSQL, a long table name is shortened so that the key's name fits in 63 bytes.
CREATE TABLE kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk (a int PRIMARY KEY)
> CREATE TABLE
ALTER TABLE kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk DROP CONSTRAINT kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk_pkey
> ALTER TABLE
DROP TABLE kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk
> DROP TABLE
