-- A row without a match in an outer join is NULL, unlike a matched row whose columns are all NULL.
CREATE TABLE outer_keys (k int)
> CREATE TABLE
CREATE TABLE sparse (x int, y text)
> CREATE TABLE
CREATE TABLE keyed (id int PRIMARY KEY, y text)
> CREATE TABLE
INSERT INTO outer_keys VALUES (1), (2), (3)
> INSERT 0 3
INSERT INTO sparse VALUES (NULL, NULL), (2, 'b')
> INSERT 0 2
INSERT INTO keyed VALUES (1, NULL)
> INSERT 0 1
CREATE VIEW sparse_view AS SELECT * FROM sparse
> CREATE VIEW
SELECT k, s, to_json(s), s IS NULL, s IS NOT NULL, s IS DISTINCT FROM NULL FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1) ORDER BY k
> 1|(,)|{"x":null,"y":null}|t|f|t
> 2|(2,b)|{"x":2,"y":"b"}|f|t|t
> 3|NULL|NULL|t|f|f
SELECT count(s), count(s.*), count(DISTINCT s), jsonb_agg(s ORDER BY k) FROM sparse s RIGHT JOIN outer_keys ON k = coalesce(x, 1)
> 2|2|2|[{"x": null, "y": null}, {"x": 2, "y": "b"}, null]
SELECT o, s FROM outer_keys o FULL JOIN sparse s ON k = x ORDER BY o, s
> (1)|NULL
> (2)|(2,b)
> (3)|NULL
> NULL|(,)
SELECT s, count(*) FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1) GROUP BY s ORDER BY s DESC
> NULL|1
> (,)|1
> (2,b)|1
SELECT * FROM (SELECT DISTINCT s FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1)) d ORDER BY s NULLS FIRST
> NULL
> (2,b)
> (,)
SELECT s FROM outer_keys LEFT JOIN sparse s ON k = x GROUP BY x, y
> ERROR 42803
SELECT e, count(*) FROM outer_keys LEFT JOIN keyed e ON k = id GROUP BY id ORDER BY id
> (1,)|1
> NULL|2

-- Each kind of relation.
SELECT k, s FROM outer_keys LEFT JOIN sparse_view s ON k = coalesce(x, 1) ORDER BY k
> 1|(,)
> 2|(2,b)
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN (SELECT DISTINCT x FROM sparse ORDER BY 1 LIMIT 5) s ON k = coalesce(x, 1) ORDER BY k
> 1|()
> 2|(2)
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN (SELECT y FROM sparse GROUP BY ROLLUP (y)) s ON k = 1 ORDER BY k, s
> 1|(b)
> 1|()
> 1|()
> 2|NULL
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN (SELECT x FROM sparse UNION SELECT NULL) s ON k = coalesce(x, 1) ORDER BY k
> 1|()
> 2|(2)
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN (VALUES (NULL::int)) s(x) ON k = 1 ORDER BY k
> 1|()
> 2|NULL
> 3|NULL
WITH s AS MATERIALIZED (SELECT * FROM sparse) SELECT k, s FROM outer_keys LEFT JOIN s ON k = coalesce(x, 1) ORDER BY k
> 1|(,)
> 2|(2,b)
> 3|NULL
WITH RECURSIVE s(n, r) AS (SELECT 1, 'a' UNION ALL SELECT n + 1, e::text FROM s LEFT JOIN sparse e ON n = coalesce(x, 1) WHERE n < 4) SELECT * FROM s ORDER BY n
> 1|a
> 2|(,)
> 3|(2,b)
> 4|NULL
SELECT k, s FROM outer_keys LEFT JOIN LATERAL (SELECT y FROM sparse WHERE coalesce(x, 1) = k ORDER BY y LIMIT 1) s ON true ORDER BY k
> 1|()
> 2|(b)
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN LATERAL (SELECT max(y) FROM sparse WHERE x = k) s ON true ORDER BY k
> 1|()
> 2|(b)
> 3|()
SELECT k, s FROM outer_keys LEFT JOIN LATERAL (SELECT y FROM sparse WHERE coalesce(x, 1) = k UNION ALL SELECT 'c' WHERE k = 2) s ON true ORDER BY k, s
> 1|()
> 2|(b)
> 2|(c)
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN LATERAL jsonb_to_recordset(CASE k WHEN 1 THEN '[{}]'::jsonb ELSE '[]' END) s(a int, b int) ON true ORDER BY k
> 1|(,)
> 2|NULL
> 3|NULL
-- For the alias of a join, PostgreSQL 15 returns a row of NULLs instead.
SELECT k, j FROM outer_keys LEFT JOIN (sparse a JOIN sparse b ON a.x IS NOT DISTINCT FROM b.x) j(p, q, r, s) ON k = coalesce(p, 1) ORDER BY k
> 1|(,,,)
> 2|(2,b,2,b)
> 3|NULL
SELECT k, s FROM outer_keys LEFT JOIN (SELECT coalesce(x, 1) k, sparse s FROM sparse) t USING (k) ORDER BY k
> 1|(,)
> 2|(2,b)
> 3|NULL
SELECT k, r FROM outer_keys LEFT JOIN (SELECT x, ROW(x, y) r FROM sparse) t ON k = coalesce(x, 1) ORDER BY k
> 1|(,)
> 2|(2,b)
> 3|NULL
SELECT k, a, b FROM outer_keys LEFT JOIN (sparse a LEFT JOIN sparse b ON a.x IS NULL AND b.x IS NULL) ON k = coalesce(a.x, 1) ORDER BY k
> 1|(,)|(,)
> 2|(2,b)|NULL
> 3|NULL|NULL
SELECT k, (SELECT s::text), t FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1), LATERAL (SELECT to_json(s)::text) l(t) ORDER BY k
> 1|(,)|{"x":null,"y":null}
> 2|(2,b)|{"x":2,"y":"b"}
> 3|NULL|NULL
SELECT k, a IS NOT DISTINCT FROM b, a = b FROM outer_keys LEFT JOIN sparse a ON k = 1 AND a.x IS NULL LEFT JOIN sparse b ON k < 3 AND b.x IS NULL ORDER BY k
> 1|t|t
> 2|f|NULL
> 3|t|NULL

-- The system columns that are constant for a table are NULL too.
SELECT k, s.tableoid::regclass, s.xmin IS NULL, e.tableoid::regclass FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1) LEFT JOIN keyed e ON k = id ORDER BY k
> 1|sparse|f|keyed
> 2|sparse|f|NULL
> 3|NULL|t|NULL
SELECT k, c.tableoid::regclass FROM outer_keys LEFT JOIN pg_class c ON k = 1 AND relname = 'sparse' ORDER BY k
> 1|pg_class
> 2|NULL
> 3|NULL
SELECT k FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1) WHERE s.tableoid IS NULL
> 3

UPDATE keyed SET y = s::text FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1) WHERE id = k RETURNING keyed.y
> (,)
MERGE INTO keyed USING (SELECT 5 n UNION SELECT 1) s ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n, s::text) WHEN MATCHED THEN UPDATE SET y = keyed::text
> MERGE 2
SELECT * FROM keyed ORDER BY id
> 1|(1,"(,)")
> 5|(5)

-- The test for a match needs no privilege, and works under a policy.
CREATE ROLE sparse_reader
> CREATE ROLE
GRANT SELECT ON outer_keys TO sparse_reader
> GRANT
GRANT SELECT (x, y) ON sparse TO sparse_reader
> GRANT
ALTER TABLE sparse ENABLE ROW LEVEL SECURITY
> ALTER TABLE
CREATE POLICY only_nulls ON sparse USING (x IS NULL)
> CREATE POLICY
SET ROLE sparse_reader
> SET
SELECT k, s FROM outer_keys LEFT JOIN sparse s ON k = coalesce(x, 1) ORDER BY k
> 1|(,)
> 2|NULL
> 3|NULL
RESET ROLE
> RESET
DROP TABLE outer_keys, sparse, keyed CASCADE
> DROP TABLE
DROP ROLE sparse_reader
> DROP ROLE
