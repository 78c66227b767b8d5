CREATE TABLE people (id int PRIMARY KEY, mail text, active bool, n int)
> CREATE TABLE
CREATE UNIQUE INDEX people_mail ON people (lower(mail)) WHERE active
> CREATE INDEX
INSERT INTO people VALUES (1, 'A@x', true, 1), (2, 'a@x', false, 2), (3, null, true, 3), (4, null, true, 3)
> INSERT 0 4
INSERT INTO people VALUES (5, 'a@X', true, 4)
> ERROR 23505
INSERT INTO people VALUES (5, 'q@X', true, 4), (6, 'Q@x', true, 5)
> ERROR 23505
UPDATE people SET active = true WHERE id = 2
> ERROR 23505
UPDATE people SET mail = 'b@x' WHERE id = 1
> UPDATE 1
UPDATE people SET active = true WHERE id = 2
> UPDATE 1
INSERT INTO people VALUES (7, 'B@x', true, 9) ON CONFLICT DO NOTHING
> INSERT 0 0
INSERT INTO people VALUES (7, 'B@x', true, 9) ON CONFLICT (lower(mail)) WHERE active DO UPDATE SET n = excluded.n + people.n
> INSERT 0 1
INSERT INTO people VALUES (7, 'B@x', true, 9) ON CONFLICT (lower(mail)) DO NOTHING
> ERROR 42P10
SELECT * FROM people ORDER BY id
> 1|b@x|t|10
> 2|a@x|t|2
> 3|NULL|t|3
> 4|NULL|t|3
SELECT indexdef FROM pg_indexes WHERE indexname = 'people_mail'
> CREATE UNIQUE INDEX people_mail ON public.people USING btree (lower(mail)) WHERE (active)
SELECT indkey, pg_get_expr(indpred, indrelid) FROM pg_index WHERE indexrelid = 'people_mail'::regclass
> 0|(active)
BEGIN
> BEGIN
INSERT INTO people VALUES (8, 'new@x', true)
> INSERT 0 1
INSERT INTO people VALUES (9, 'NEW@x', true)
> ERROR 23505
ROLLBACK
> ROLLBACK
ALTER TABLE people RENAME COLUMN mail TO address
> ALTER TABLE
INSERT INTO people VALUES (8, 'B@x', true, 9)
> ERROR 23505
CREATE UNIQUE INDEX ON people ((id % 2))
> ERROR 23505
CREATE UNIQUE INDEX ON people (lower(nosuch))
> ERROR 42703
CREATE UNIQUE INDEX ON people (lower(address)) WHERE n
> ERROR 42804
CREATE INDEX ON people (lower(address))
> CREATE INDEX
DROP INDEX people_mail
> DROP INDEX
INSERT INTO people VALUES (8, 'B@x', true, 9)
> INSERT 0 1
DROP TABLE people
> DROP TABLE

-- Key expressions are not evaluated for rows outside the predicate.
CREATE TABLE divisors (x int)
> CREATE TABLE
INSERT INTO divisors VALUES (0)
> INSERT 0 1
CREATE UNIQUE INDEX ON divisors ((10 / x)) WHERE x <> 0
> CREATE INDEX
INSERT INTO divisors VALUES (0)
> INSERT 0 1
INSERT INTO divisors VALUES (0), (4)
> INSERT 0 2
INSERT INTO divisors VALUES (0), (5)
> ERROR 23505
INSERT INTO divisors VALUES (0), (5) ON CONFLICT DO NOTHING
> INSERT 0 1
INSERT INTO divisors VALUES (0), (5) ON CONFLICT ((10 / x)) WHERE x <> 0 DO UPDATE SET x = 0
> INSERT 0 2
DROP TABLE divisors
> DROP TABLE
