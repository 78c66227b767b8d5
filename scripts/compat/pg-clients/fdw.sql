-- Runs in PostgreSQL and accesses Alluvium's tables as foreign tables, with remote estimates.
\set ON_ERROR_STOP on
CREATE EXTENSION postgres_fdw;
CREATE SERVER store FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port :'port', dbname 'alluvium', use_remote_estimate 'true', fetch_size '100');
CREATE USER MAPPING FOR CURRENT_USER SERVER store OPTIONS (user 'admin', password 'secret');
CREATE SCHEMA far;
IMPORT FOREIGN SCHEMA public FROM SERVER store INTO far;
INSERT INTO far.orders (id, buyer, price, at) SELECT g, 'buyer ' || g % 3, g, timestamp '2024-01-01' + g * interval '1 hour' FROM generate_series(1, 500) g;
SELECT count(*) = 500 AND sum(price) = 125250 AS whole FROM far.orders \gset
\if :whole
\else
  \echo 'rows are missing'
  SELECT 1 / 0;
\endif
EXPLAIN SELECT buyer, count(*) FROM far.orders WHERE at < '2024-01-05' GROUP BY buyer;
SELECT count(*) = 3 AS joined FROM far.orders o JOIN (VALUES (1), (2), (600), (3)) v (id) USING (id) \gset
\if :joined
\else
  SELECT 1 / 0;
\endif
-- UPDATE and DELETE locate rows by ctid.
UPDATE far.orders SET price = 0 WHERE id = 7;
DELETE FROM far.orders WHERE id > 400;
SELECT count(*) = 400 AND min(price) = 0 AS changed FROM far.orders \gset
\if :changed
  \echo 'postgres_fdw reads, writes and estimates'
\else
  SELECT 1 / 0;
\endif
