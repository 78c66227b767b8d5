CREATE TABLE sold (id int, customer text, amount numeric(10,2))
> CREATE TABLE
INSERT INTO sold VALUES (1, 'ann', 10), (2, 'bob', 5), (3, 'ann', 2.5)
> INSERT 0 3
CREATE VIEW totals AS SELECT customer, count(*) AS n, sum(amount) AS total FROM sold GROUP BY 1
> CREATE VIEW
CREATE VIEW big (who) AS SELECT customer FROM totals WHERE total > 6
> CREATE VIEW
SELECT * FROM totals ORDER BY 1
> ann|2|12.50
> bob|1|5.00
SELECT who, t.n FROM big JOIN totals t ON t.customer = who
> ann|2
-- A view stays bound to the table and columns that it was created with.
ALTER TABLE sold RENAME TO sales
> ALTER TABLE
ALTER TABLE sales RENAME COLUMN customer TO client
> ALTER TABLE
CREATE TABLE sold (customer text)
> CREATE TABLE
SELECT * FROM big
> ann
DROP TABLE sales
> ERROR 2BP01
ALTER TABLE sales DROP COLUMN amount
> ERROR 2BP01
ALTER TABLE sales DROP COLUMN id
> ALTER TABLE
CREATE OR REPLACE VIEW totals AS SELECT client AS customer, count(*) AS n FROM sales GROUP BY 1
> ERROR 42P16
SELECT schemaname, viewname, definition FROM pg_views WHERE viewname = 'big'
> public|big| SELECT * FROM (SELECT customer FROM totals WHERE total > 6) AS big(who);
SELECT relname, relkind FROM pg_class WHERE relname IN ('big', 'sales') ORDER BY 1
> big|v
> sales|r
CREATE FUNCTION twice(x numeric) RETURNS numeric LANGUAGE sql AS $$ SELECT x * 2 $$
> CREATE FUNCTION
SELECT client, twice(amount) FROM sales ORDER BY 2
> ann|5.00
> bob|10.00
> ann|20.00
CREATE FUNCTION spent(who text) RETURNS numeric LANGUAGE sql AS 'SELECT sum(amount) FROM sales WHERE client = who'
> CREATE FUNCTION
SELECT spent('ann'), spent('nobody')
> 12.50|NULL
CREATE FUNCTION squares(n int) RETURNS TABLE (i int, sq bigint) LANGUAGE sql AS $$ SELECT g, g::bigint * g FROM generate_series(1, n) g $$
> CREATE FUNCTION
SELECT * FROM squares(4) WHERE i > 2
> 3|9
> 4|16
DROP TABLE sales CASCADE
> DROP TABLE
SELECT spent('ann')
> ERROR 42883
SELECT count(*) FROM pg_views WHERE viewname IN ('big', 'totals')
> 0
COMMENT ON TABLE sold IS 'what is sold'
> COMMENT
SELECT obj_description('sold'::regclass, 'pg_class')
> what is sold
DROP TABLE sold
> DROP TABLE
