-- Statements that BI tools send, separated by lines of ----. The result types must match
-- PostgreSQL's.
-- Grafana: version, tables, columns, series
SELECT current_setting('server_version_num')::int / 100 AS version
----
SELECT quote_ident(table_name) AS "table" FROM information_schema.tables WHERE quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END FROM generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1), array_upper(string_to_array(current_setting('search_path'), ','), 1)) AS i, string_to_array(current_setting('search_path'), ',') s) ORDER BY 1
----
SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns WHERE quote_ident(table_name) = (parse_ident('orders'))[1]
----
SELECT floor(extract(epoch FROM at) / 3600) * 3600 AS "time", buyer AS metric, avg(price) AS price FROM orders WHERE at BETWEEN '2024-01-01T00:00:00Z' AND '2024-02-01T00:00:00Z' GROUP BY 1, 2 ORDER BY 1, 2
----
-- Superset: time grains, tables of queries
SELECT DATE_TRUNC('hour', at) + INTERVAL '5 minutes' * FLOOR(EXTRACT(MINUTE FROM at) / 5) AS t, SUM(price) AS "SUM(price)" FROM orders WHERE at >= TO_TIMESTAMP('2024-01-01 00:00:00.000000', 'YYYY-MM-DD HH24:MI:SS.US') GROUP BY 1 ORDER BY 2 DESC LIMIT 1000
----
SELECT DATE_TRUNC('week', DATE_TRUNC('day', at) + INTERVAL '1 day') - INTERVAL '1 day' AS sunday, count(*) FROM orders GROUP BY 1
----
SELECT (timestamp 'epoch' + id * interval '1 second') AS t FROM orders LIMIT 3
----
CREATE TABLE public.tmp_ctas AS
SELECT buyer, count(*) AS n FROM orders GROUP BY 1
----
DROP TABLE public.tmp_ctas
----
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = '4711'
----
-- Tableau: temporary tables, filters, cursors that outlive their transaction
CREATE LOCAL TEMPORARY TABLE "#Tableau_1_Filter" ("X_buyer" TEXT, "n" BIGINT) ON COMMIT PRESERVE ROWS
----
INSERT INTO "#Tableau_1_Filter" ("X_buyer", "n") VALUES ('buyer 1', 1), (NULL, NULL)
----
ANALYZE "#Tableau_1_Filter"
----
SELECT CAST("orders"."buyer" AS TEXT) AS "buyer", SUM("orders"."price") AS "sum:price:ok" FROM "public"."orders" "orders" INNER JOIN "#Tableau_1_Filter" "t0" ON ("orders"."buyer" IS NOT DISTINCT FROM "t0"."X_buyer") GROUP BY 1 HAVING (COUNT(1) > 0)
----
SELECT "t0"."buyer" AS "buyer" INTO LOCAL TEMPORARY TABLE "#Tableau_2_Group" FROM (SELECT "buyer" FROM "public"."orders" GROUP BY 1) "t0"
----
BEGIN;declare "SQL_CUR1" cursor with hold for SELECT "id" FROM "public"."orders" ORDER BY 1;fetch 2 in "SQL_CUR1"
----
COMMIT
----
fetch 2 in "SQL_CUR1"
----
close "SQL_CUR1"
----
DROP TABLE "#Tableau_1_Filter", "#Tableau_2_Group"
----
-- DBeaver: object lists with comments and sizes
SELECT c.oid, c.*, d.description, pg_get_partkeydef(c.oid) FROM pg_class c LEFT JOIN pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE c.relnamespace = 'public'::regnamespace
----
SELECT c.relname, a.attname, pg_get_expr(ad.adbin, ad.adrelid, true) AS def_value FROM pg_attribute a JOIN pg_class c ON a.attrelid = c.oid LEFT JOIN pg_attrdef ad ON a.attrelid = ad.adrelid AND a.attnum = ad.adnum WHERE NOT a.attisdropped AND c.oid = 'orders'::regclass
----
SELECT i.*, pg_relation_size(i.indexrelid), pg_stat_get_numscans(i.indexrelid) FROM pg_index i WHERE i.indrelid = 'orders'::regclass
