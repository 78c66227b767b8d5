-- A table name can be used as the composite type of its rows.
CREATE TABLE things (id int, name text, tags text[], at timestamp)
> CREATE TABLE
SELECT (str::"public"."things").* FROM unnest(ARRAY['(1,"a ""b"",",{x},)', '(2,,"{y,z}",2026-01-02)']) str
> 1|a "b",|{x}|NULL
> 2|NULL|{y,z}|2026-01-02 00:00:00
WITH new AS (INSERT INTO things VALUES (1, 'x"y,z', '{a,b}') RETURNING *) SELECT (new::"public"."things")::text FROM new
> (1,"x""y,z","{a,b}",)
SELECT ('(7,seven,,)'::things).name
> seven
SELECT '(1,2)'::things
> ERROR 22P02
SELECT 'no row'::things
> ERROR 22P02
SELECT NULL::things IS NULL, ROW(1, 'a', NULL, NULL)::things
> t|(1,a,,)
SELECT ROW(1)::things
> ERROR 42846
SELECT (json_populate_record(t, '{"name":"new","more":1}')).* FROM things t
> 1|new|{a,b}|NULL
INSERT INTO things SELECT * FROM jsonb_populate_recordset(NULL::things, '[{"id":3,"tags":["a"]},{"id":4,"at":"2026-01-01"}]') RETURNING *
> 3|NULL|{a}|NULL
> 4|NULL|NULL|2026-01-01 00:00:00
SELECT json_populate_record(1, '{}')
> ERROR 42804

-- DML statements work in EXPLAIN and COPY.
EXPLAIN (COSTS OFF) INSERT INTO things SELECT * FROM things
> Insert on things
>   ->  Scan on things
>         Output: id, name, tags, at
EXPLAIN (COSTS OFF) WITH gone AS (DELETE FROM things WHERE id = 3 RETURNING id) SELECT * FROM gone
> CTE Scan on gone
>   CTE gone
>   ->  Delete on things
>         ->  Scan on things
>               Output: _segment, _row, id, name, tags, at
>               Filter: (id = 3)
SELECT count(*) FROM things
> 3
COPY (INSERT INTO things (id) VALUES (9)) TO STDOUT
> ERROR 0A000
BEGIN
> BEGIN
DECLARE c CURSOR FOR WITH gone AS (DELETE FROM things RETURNING id) SELECT * FROM gone
> ERROR 0A000
ROLLBACK
> ROLLBACK
DROP TABLE things
> DROP TABLE
