CREATE TABLE paid (id int, at timestamptz, country text, amount numeric(10,2)) WITH (time_column = at)
> CREATE TABLE
INSERT INTO paid SELECT g, '2026-01-01'::timestamptz + g * interval '10 minutes', (ARRAY['de','fr','it'])[1 + g % 3], g FROM generate_series(1, 300) g
> INSERT 0 300
-- The table's segments store this view's aggregates, so it is never stale.
CREATE MATERIALIZED VIEW hourly AS SELECT date_trunc('hour', at) AS h, country, count(*) AS n, sum(amount) AS total FROM paid WHERE country <> 'it' GROUP BY 1, 2
> CREATE MATERIALIZED VIEW
SELECT country, sum(n), sum(total) FROM hourly GROUP BY 1 ORDER BY 1
> de|100|15150.00
> fr|100|14950.00
INSERT INTO paid VALUES (1, '2026-01-01', 'de', 1000)
> INSERT 0 1
SELECT sum(n), sum(total) FROM hourly WHERE country = 'de'
> 101|16150.00
DELETE FROM paid WHERE amount = 1000
> DELETE 1
UPDATE paid SET amount = 0 WHERE id = 300
> UPDATE 1
SELECT sum(n), sum(total) FROM hourly WHERE country = 'de'
> 100|14850.00
-- Adding a column seals the segment and starts a new one.
ALTER TABLE paid ADD COLUMN note text
> ALTER TABLE
INSERT INTO paid VALUES (301, '2026-01-05', 'fr', 7, 'x')
> INSERT 0 1
SELECT country, sum(n), sum(total) FROM hourly GROUP BY 1 ORDER BY 1
> de|100|14850.00
> fr|101|14957.00
EXPLAIN (COSTS OFF) SELECT date_trunc('day', at), sum(amount) FROM paid WHERE country = 'de' GROUP BY 1
> Merge Aggregate
>   Group Key: date_trunc
>   Aggregate: sum(amount)
>   ->  Partial Aggregate on paid
>         Group Key: date_trunc('day'::text, at)
>         Aggregate: sum(amount)
>         Filter: (country = 'de'::text)
>         Materialized View: hourly
EXPLAIN (COSTS OFF) SELECT note, sum(amount) FROM paid GROUP BY 1
> Merge Aggregate
>   Group Key: note
>   Aggregate: sum(amount)
>   ->  Partial Aggregate on paid
>         Group Key: note
>         Aggregate: sum(amount)
INSERT INTO hourly VALUES (now(), 'x', 1, 1)
> ERROR 42809
-- Other materialized views store their own rows.
CREATE MATERIALIZED VIEW top (nr, paid) AS SELECT id, amount FROM paid ORDER BY amount DESC LIMIT 2
> SELECT 2
SELECT * FROM top
> 299|299.00
> 298|298.00
INSERT INTO paid VALUES (302, now(), 'fr', 5000, NULL)
> INSERT 0 1
SELECT top.nr FROM top
> 299
> 298
REFRESH MATERIALIZED VIEW CONCURRENTLY top
> REFRESH MATERIALIZED VIEW
SELECT top.nr FROM top
> 302
> 299
INSERT INTO top VALUES (1, 2)
> ERROR 42809
TRUNCATE top
> ERROR 42809
REFRESH MATERIALIZED VIEW paid
> ERROR 42809
CREATE MATERIALIZED VIEW later AS SELECT country, max(amount) AS most FROM paid GROUP BY 1 WITH NO DATA
> CREATE MATERIALIZED VIEW
SELECT * FROM later
> ERROR 55000
REFRESH MATERIALIZED VIEW CONCURRENTLY later
> ERROR 0A000
REFRESH MATERIALIZED VIEW later
> REFRESH MATERIALIZED VIEW
SELECT * FROM later ORDER BY 1
> de|297.00
> fr|5000.00
> it|299.00
CREATE MATERIALIZED VIEW kept WITH (refresh = manual) AS SELECT count(*) AS n FROM paid
> SELECT 1
CREATE MATERIALIZED VIEW IF NOT EXISTS kept AS SELECT 1 AS n
> CREATE MATERIALIZED VIEW
CREATE MATERIALIZED VIEW wrong WITH (refresh = live) AS SELECT id FROM paid
> ERROR 0A000
SELECT matviewname, ispopulated, definition FROM pg_matviews WHERE matviewname IN ('later', 'top') ORDER BY 1
> later|t| SELECT country, max(amount) AS most FROM paid GROUP BY 1;
> top|t| SELECT * FROM (SELECT id, amount FROM paid ORDER BY amount DESC LIMIT 2) AS top(nr, paid);
SELECT relname, relkind, relispopulated FROM pg_class WHERE oid >= 16384 AND relkind = 'm' ORDER BY 1
> hourly|m|t
> kept|m|t
> later|m|t
> top|m|t
-- Renames do not change the meaning of a view.
ALTER TABLE paid RENAME COLUMN amount TO euros
> ALTER TABLE
SELECT sum(total) FROM hourly WHERE country = 'de'
> 14850.00
ALTER MATERIALIZED VIEW top RENAME TO best
> ALTER MATERIALIZED VIEW
ALTER MATERIALIZED VIEW best RENAME COLUMN nr TO id
> ALTER MATERIALIZED VIEW
SELECT id FROM best
> 302
> 299
BEGIN
> BEGIN
CREATE MATERIALIZED VIEW inside AS SELECT id FROM paid WHERE id > 301
> SELECT 1
SELECT * FROM inside
> 302
ROLLBACK
> ROLLBACK
SELECT * FROM inside
> ERROR 42P01
DROP TABLE best
> ERROR 42809
DROP TABLE paid
> ERROR 2BP01
DROP MATERIALIZED VIEW hourly, kept
> DROP MATERIALIZED VIEW
ALTER TABLE paid DROP COLUMN country
> ERROR 2BP01
ALTER TABLE paid DROP COLUMN country CASCADE
> ALTER TABLE
DROP TABLE paid CASCADE
> DROP TABLE
SELECT count(*) FROM pg_matviews
> 0
DROP MATERIALIZED VIEW IF EXISTS best
> DROP MATERIALIZED VIEW
