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

-- A row of NULLs is not NULL.
SELECT '(,,,)'::things, NULL::things, to_json('(,,,)'::things), '(,,,)'::things IS NULL, '(,,,)'::things IS DISTINCT FROM NULL::things
> (,,,)|NULL|{"id":null,"name":null,"tags":null,"at":null}|t|t
SELECT s::things, s::things::things, s::things = '(,,,)'::things, s::things IS DISTINCT FROM NULL::things FROM unnest(ARRAY['(,,,)', NULL]) s
> (,,,)|(,,,)|t|t
> NULL|NULL|NULL|f
SELECT r, (r).id FROM (SELECT s::things r FROM unnest(ARRAY[NULL, '(,,,)', '(1,,,)']) s LIMIT 5) x ORDER BY r
> (1,,,)|1
> (,,,)|NULL
> NULL|NULL
SELECT r FROM (SELECT s::things r FROM unnest(ARRAY['(,,,)', NULL, '(1,,,)']) s) x ORDER BY r NULLS FIRST
> NULL
> (1,,,)
> (,,,)
SELECT s::things, count(*) FROM unnest(ARRAY[NULL, '(,,,)', '(1,,,)', '(01,,,)']) s GROUP BY 1 ORDER BY 1 DESC
> NULL|1
> (,,,)|1
> (1,,,)|2
SELECT s::things, count(*) FROM unnest(ARRAY[NULL, '(,,,)']) s GROUP BY s ORDER BY s
> (,,,)|1
> NULL|1
SELECT count(*), count(r) FROM (SELECT DISTINCT s::things r FROM unnest(ARRAY[NULL, '(,,,)', '(,,,)']) s) x
> 2|1
SELECT count(*), count(r) FROM (SELECT s::things r FROM unnest(ARRAY[NULL, '(,,,)']) s UNION SELECT '(,,,)'::things) x
> 2|1
SELECT r FROM generate_series(1, 2) n LEFT JOIN (SELECT 1 k, '(,,,)'::things r) x ON n = k ORDER BY n
> (,,,)
> NULL
SELECT s::things, count(*) FROM unnest(ARRAY['(,,,)']) s GROUP BY ROLLUP (s) ORDER BY s
> (,,,)|1
> NULL|1
SELECT ROW(s::things) IS NULL, ROW(s::things) IS NOT NULL FROM unnest(ARRAY['(,,,)', NULL]) s
> f|t
> t|f
SELECT lag(s::things) OVER (ORDER BY n) FROM unnest(ARRAY['(,,,)', '(1,,,)', NULL, NULL]) WITH ORDINALITY x(s, n) ORDER BY n
> NULL
> (,,,)
> (1,,,)
> NULL
SELECT json_populate_record(NULL::things, j), json_populate_record('(,,,)'::things, j) FROM unnest(ARRAY['{}', NULL]::json[]) j
> (,,,)|(,,,)
> NULL|(,,,)

-- Each field would come from another evaluation of a volatile text.
SELECT format('(%s,,,)', (random() * 0)::int)::things
> ERROR 0A000
SELECT s::things FROM (SELECT format('(%s,,,)', (random() * 0)::int) s) x
> (0,,,)

-- A cast applies the type modifiers of the columns.
CREATE TABLE modified (at timestamp(1), t time(0), z timetz(0), list timestamp(0)[], n numeric(4,1), v varchar(2), c char(3))
> CREATE TABLE
SELECT '(2026-01-01 00:00:00.26,01:02:03.5,01:02:03.5+02,"{2026-01-01 00:00:00.6,NULL}",1.25,ab,a)'::modified
> ("2026-01-01 00:00:00.3",01:02:04,01:02:04+02,"{""2026-01-01 00:00:01"",NULL}",1.3,ab,"a  ")
SELECT ROW(timestamp '2026-01-01 00:00:00.26', '01:02:03.5', NULL, ARRAY[timestamp '2026-01-01 00:00:00.6'], 1.25, 'abc'::text, 'a')::modified
> ("2026-01-01 00:00:00.3",01:02:04,,"{""2026-01-01 00:00:01""}",1.3,ab,"a  ")
SELECT (s::modified).at, (s::modified).list FROM unnest(ARRAY['(2026-01-01 00:00:00.26,,,"{2026-01-01 00:00:00.6}",,,)', NULL, '(,,,{},,,)']) s
> 2026-01-01 00:00:00.3|{"2026-01-01 00:00:01"}
> NULL|NULL
> NULL|{}
SELECT '(,,,,1000,,)'::modified
> ERROR 22003
SELECT '(,,,,,abc,)'::modified
> ERROR 22001
SELECT '(,,,,,,abcd)'::modified
> ERROR 22001
DROP TABLE modified
> DROP TABLE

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
