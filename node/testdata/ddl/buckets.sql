CREATE TABLE spread (k int) WITH (buckets = 129)
> ERROR 22023
CREATE TABLE spread (k int) WITH (config = '{"buckets": -1}')
> ERROR 22023
CREATE TABLE spread WITH (buckets = 5) AS SELECT 1 AS k
> SELECT 1
SELECT reloptions FROM pg_class WHERE relname = 'spread'
> {buckets=5}
ALTER TABLE spread SET (buckets = 2)
> ERROR 0A000
ALTER TABLE spread RESET (buckets)
> ERROR 0A000
ALTER TABLE spread SET (bucket_key = k)
> ERROR 22023
ALTER TABLE spread SET (buckets = 6)
> ALTER TABLE
CREATE TABLE spread2 (LIKE spread INCLUDING ALL)
> CREATE TABLE
SELECT reloptions FROM pg_class WHERE relname = 'spread2'
> NULL
CREATE TEMP TABLE spread3 (k int) WITH (buckets = 2); INSERT INTO spread3 VALUES (1); TABLE spread3
> CREATE TABLE
> INSERT 0 1
> 1
CREATE TEMP TABLE merged (k int PRIMARY KEY) WITH (mode = upsert)
> ERROR 0A000
CREATE TEMP TABLE expiring (t timestamp) WITH (time_column = t, retention = '1 day')
> ERROR 0A000
CREATE TEMP TABLE fed (k int) WITH (stream = kafka, stream.topic = 't', stream.brokers = '127.0.0.1:1')
> ERROR 0A000
CREATE MATERIALIZED VIEW spread4 WITH (buckets = 3) AS SELECT k FROM spread
> SELECT 1
INSERT INTO spread VALUES (2)
> INSERT 0 1
REFRESH MATERIALIZED VIEW spread4
> REFRESH MATERIALIZED VIEW
SELECT sum(k) FROM spread4
> 3
DROP TABLE spread, spread2 CASCADE
> DROP TABLE

-- A key stays in its bucket when its type is widened.
CREATE TABLE spread (k smallint, f real, v int, PRIMARY KEY (k, f)) WITH SYSTEM VERSIONING WITH (buckets = 5)
> CREATE TABLE
INSERT INTO spread SELECT -g, 0.1, 0 FROM generate_series(1, 20) g
> INSERT 0 20
ALTER TABLE spread ALTER k TYPE numeric
> ERROR 0A000
ALTER TABLE spread ALTER k TYPE bigint, ALTER f TYPE float8
> ALTER TABLE
UPDATE spread SET v = 1
> UPDATE 20
SELECT count(*), sum(v) FROM spread
> 20|20
DROP TABLE spread
> DROP TABLE
