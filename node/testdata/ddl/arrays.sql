-- Columns with arrays of several dimensions.
CREATE TABLE m (id int, a int[][], t text[][] DEFAULT '{{x}}', c int[2][2][2])
> CREATE TABLE
INSERT INTO m (id, a, t) VALUES (1, '{{1,2},{3,4}}', '{{"a b",NULL},{c,"d,e"}}'), (2, ARRAY[[5,6]], DEFAULT), (3, '{}', NULL), (4, NULL, '{{}}')
> ERROR 22P02
INSERT INTO m (id, a, t) VALUES (1, '{{1,2},{3,4}}', '{{"a b",NULL},{c,"d,e"}}'), (2, ARRAY[[5,6]], DEFAULT), (3, '{}', NULL)
> INSERT 0 3
SELECT * FROM m ORDER BY id
> 1|{{1,2},{3,4}}|{{"a b",NULL},{c,"d,e"}}|NULL
> 2|{{5,6}}|{{x}}|NULL
> 3|{}|NULL|NULL
SELECT a[2][1], a[1:1], array_dims(a), array_length(a, 2), cardinality(a), 3 = ANY (a), t[2][2], pg_typeof(a) FROM m WHERE a = '{{1,2},{3,4}}'
> 3|{{1,2}}|[1:2][1:2]|2|4|t|d,e|integer[]
SELECT id, x FROM m, unnest(a) x ORDER BY id, x
> 1|1
> 1|2
> 1|3
> 1|4
> 2|5
> 2|6
SELECT a, count(*) FROM m GROUP BY a ORDER BY a
> {}|1
> {{1,2},{3,4}}|1
> {{5,6}}|1
UPDATE m SET a = a || ARRAY[[9,9]], c = '{{{1,2},{3,4}},{{5,6},{7,8}}}' WHERE id = 2 RETURNING a, c[2][1][2]
> {{5,6},{9,9}}|6
INSERT INTO m SELECT id + 10, a, t FROM m WHERE id = 1
> INSERT 0 1
INSERT INTO m (id, a) VALUES (5, '{1,2}')
> ERROR 0A000
INSERT INTO m (id, a) VALUES (5, '{{1,2},{3}}')
> ERROR 22P02
SELECT attndims, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'm'::regclass AND attnum > 1 ORDER BY attnum
> 2|integer[][]
> 2|text[][]
> 3|integer[][][]
CREATE TABLE n AS SELECT id, a FROM m
> SELECT 4
SELECT a FROM n WHERE id = 11
> {{1,2},{3,4}}
DROP TABLE n
> DROP TABLE
-- A column declared with one dimension rejects multidimensional arrays until its type is altered.
CREATE TABLE n (a int[])
> CREATE TABLE
INSERT INTO n VALUES ('{{1}}')
> ERROR 0A000
ALTER TABLE n ALTER a TYPE int[][]
> ALTER TABLE
INSERT INTO n VALUES ('{{1}}')
> INSERT 0 1
CREATE TABLE k (a int[][] PRIMARY KEY)
> ERROR 0A000
DROP TABLE m, n
> DROP TABLE
