-- Definitions are printed with current, schema-qualified names.
CREATE SCHEMA far;
> CREATE SCHEMA
CREATE TABLE orders (id bigint NOT NULL, customer text, price numeric(12,2), at timestamp) WITH (time_column = at, retention = '30 days', sorted_by = id, bloom = id);
> CREATE TABLE
CREATE TABLE far.regions (id bigint, name text);
> CREATE TABLE
CREATE INDEX orders_customer ON orders (customer);
> CREATE INDEX
CREATE INDEX orders_price ON orders USING range (price);
> CREATE INDEX
COMMENT ON INDEX orders_price IS 'for the dear ones';
> COMMENT
CREATE FUNCTION taxed(p numeric) RETURNS numeric LANGUAGE sql AS 'SELECT p * 1.19';
> CREATE FUNCTION
CREATE VIEW big AS SELECT id, taxed(price) AS price FROM orders WHERE price > 100;
> CREATE VIEW
CREATE VIEW named (a, b) AS WITH orders AS (SELECT * FROM orders) SELECT o.customer, r.name FROM orders o JOIN far.regions r USING (id);
> CREATE VIEW
CREATE FUNCTION dear(lowest numeric) RETURNS TABLE (id bigint, price numeric) LANGUAGE sql AS 'SELECT id, price FROM big WHERE price > lowest';
> CREATE FUNCTION

SELECT pg_get_viewdef('big'::regclass);
>  SELECT id, taxed(price) AS price FROM orders WHERE price > 100;
SELECT set_config('search_path', '', false);
> 
SELECT pg_get_viewdef('public.big'::regclass);
>  SELECT id, public.taxed(price) AS price FROM public.orders WHERE price > 100;
ALTER TABLE public.orders RENAME TO sales;
> ALTER TABLE
ALTER TABLE public.sales RENAME COLUMN customer TO buyer;
> ALTER TABLE
SELECT pg_get_viewdef('public.big'::regclass);
>  SELECT id, public.taxed(price) AS price FROM public.sales orders WHERE price > 100;
SELECT pg_get_viewdef('public.named'::regclass);
>  SELECT * FROM (WITH orders AS (SELECT * FROM (SELECT id, buyer AS customer, price, at FROM public.sales) orders) SELECT o.customer, r.name FROM orders o JOIN far.regions r USING (id)) AS named(a, b);
RESET search_path;
> RESET

SELECT indexname, indexdef FROM pg_indexes WHERE tablename = 'sales' ORDER BY 1;
> orders_customer|CREATE INDEX orders_customer ON public.sales USING btree (buyer)
> orders_price|CREATE INDEX orders_price ON public.sales USING range (price)
SELECT i.indexrelid::regclass, i.indkey, i.indisunique, a.amname, obj_description(i.indexrelid) FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_am a ON a.oid = c.relam WHERE i.indrelid = 'sales'::regclass ORDER BY 1;
> orders_customer|2|f|btree|NULL
> orders_price|3|f|range|for the dear ones
SELECT reloptions FROM pg_class WHERE relname = 'sales';
> {bloom=id,"retention=30 days",sorted_by=id,time_column=at}

SELECT proname, pronamespace::regnamespace, proargnames, proargmodes, prosrc, pg_get_function_arguments(oid), pg_get_function_result(oid) FROM pg_proc WHERE proname IN ('taxed', 'dear') ORDER BY 1;
> dear|public|{lowest,id,price}|{i,t,t}|SELECT id, price FROM public.big WHERE price > lowest|lowest numeric|TABLE(id bigint, price numeric)
> taxed|public|{p}|NULL|SELECT p * 1.19|p numeric|numeric
SELECT pg_get_functiondef(oid) FROM pg_proc WHERE proname = 'dear';
> CREATE OR REPLACE FUNCTION public.dear(lowest numeric)
>  RETURNS TABLE(id bigint, price numeric)
>  LANGUAGE sql
> AS $function$SELECT id, price FROM public.big WHERE price > lowest$function$
> 
SELECT DISTINCT d.refobjid::regclass FROM pg_depend d JOIN pg_rewrite r ON r.oid = d.objid WHERE r.ev_class = 'named'::regclass AND d.deptype = 'n' ORDER BY 1;
> sales
> far.regions

DROP SCHEMA far CASCADE;
> DROP SCHEMA
DROP TABLE sales CASCADE;
> DROP TABLE
DROP FUNCTION taxed;
> DROP FUNCTION
