-- Data-modifying CTEs run once each, and all read the statement's snapshot.
CREATE TABLE author (id int PRIMARY KEY, name text NOT NULL)
> CREATE TABLE
CREATE TABLE book (id int PRIMARY KEY, title text, author_id int REFERENCES author (id))
> CREATE TABLE
CREATE TABLE log (what text)
> CREATE TABLE
-- pg_dump emits table options before it adds the primary key.
SELECT reloptions FROM pg_class WHERE relname = 'author'
> NULL
WITH x AS (INSERT INTO author VALUES (1, 'Ann') RETURNING *) SELECT x.name || '!', (SELECT count(*) FROM author) FROM x
> Ann!|0
-- Inserting and returning a row as PostGraphile does.
with __local_0__ as (insert into author (id, name) values (2, 'Bob') returning *) select ((case when __local_0__ is null then null else __local_0__ end))::text from __local_0__
> (2,Bob)
-- Inserting a parent and a child row.
WITH a (key) AS (INSERT INTO author SELECT 3, 'Cay' RETURNING id) INSERT INTO book SELECT 7, 'Silt', key FROM a RETURNING author_id
> 3
WITH a AS (INSERT INTO author VALUES (4, 'Dan')), b AS (INSERT INTO book VALUES (8, 'Clay', 4)) SELECT count(*) FROM book
> 1
SELECT author_id, title FROM book ORDER BY 1
> 3|Silt
> 4|Clay
-- Moving rows.
WITH gone AS (DELETE FROM book WHERE id = 8 RETURNING title), kept AS (SELECT upper(title) AS title FROM gone) INSERT INTO log SELECT title FROM kept
> INSERT 0 1
SELECT what, (SELECT count(*) FROM book) FROM log
> CLAY|1
-- A CTE with several references is evaluated once.
WITH r AS (SELECT gen_random_uuid()::text AS id), a AS (INSERT INTO log SELECT id FROM r RETURNING what) SELECT what = id FROM a, r
> t
-- If a row is modified twice, the first change wins.
WITH a AS (UPDATE author SET name = 'Eve' WHERE id = 1 RETURNING name) UPDATE author SET name = name || '?' WHERE id < 3 RETURNING name
> Bob?
SELECT name FROM author WHERE id = 1
> Eve
-- The statement is atomic.
WITH a AS (INSERT INTO author VALUES (5, 'Fay') RETURNING id) INSERT INTO author SELECT id, 'Fay' FROM a
> ERROR 23505
WITH a AS (INSERT INTO author VALUES (5, 'Fay') RETURNING id) SELECT 1 / (id - 5) FROM a
> ERROR 22012
SELECT count(*) FROM author
> 4
BEGIN
> BEGIN
INSERT INTO author VALUES (6, 'Gil')
> INSERT 0 1
WITH a AS (DELETE FROM author WHERE id = 6 RETURNING *), b AS (INSERT INTO author VALUES (9, 'Hal')) SELECT name, (SELECT count(*) FROM author) FROM a
> Gil|5
SELECT count(*), max(id) FROM author
> 5|9
ROLLBACK
> ROLLBACK
WITH a AS (INSERT INTO log VALUES ('x')) SELECT * FROM a
> ERROR 0A000
SELECT * FROM (WITH a AS (INSERT INTO log VALUES ('x') RETURNING *) SELECT * FROM a) b
> ERROR 0A000
SELECT count(*) FROM log
> 2
DROP TABLE book, author, log
> DROP TABLE
