CREATE TABLE orders (id bigint NOT NULL, at timestamptz, customer text DEFAULT 'x', amount numeric(12,2), tags text[])
WITH (time_column = at, retention = '30 days', inverted = 'customer')
> CREATE TABLE
CREATE TABLE orders (id int)
> ERROR 42P07
CREATE TABLE IF NOT EXISTS orders (id int)
> CREATE TABLE
CREATE TABLE bad (id json PRIMARY KEY)
> ERROR 42704
CREATE TABLE bad (id int) WITH (retantion = '1 day')
> ERROR 22023
CREATE TABLE bad (id int[] UNIQUE)
> ERROR 0A000
CREATE TABLE bad (id int, "ID" text)
> ERROR 42701
CREATE TABLE nowhere.bad (id int)
> ERROR 3F000
CREATE TABLE pg_catalog.bad (id int)
> ERROR 42501
SELECT column_name, data_type, is_nullable FROM information_schema.columns WHERE table_name = 'orders' ORDER BY ordinal_position
> id|bigint|NO
> at|timestamp with time zone|YES
> customer|text|YES
> amount|numeric|YES
> tags|ARRAY|YES
CREATE TABLE copy (LIKE orders INCLUDING DEFAULTS, extra date)
> CREATE TABLE
INSERT INTO copy (id, extra) VALUES (1, '2026-01-02')
> INSERT 0 1
SELECT * FROM copy
> 1|NULL|x|NULL|NULL|2026-01-02
ALTER TABLE copy ADD COLUMN note varchar(20), DROP COLUMN tags
> ALTER TABLE
ALTER TABLE copy RENAME COLUMN note TO remark
> ALTER TABLE
ALTER TABLE copy ALTER COLUMN id TYPE numeric
> ALTER TABLE
ALTER TABLE copy ALTER COLUMN id TYPE int
> ALTER TABLE
ALTER TABLE copy DROP COLUMN nothing
> ERROR 42703
ALTER TABLE copy DROP COLUMN IF EXISTS nothing
> ALTER TABLE
ALTER TABLE copy RENAME TO copied
> ALTER TABLE
INSERT INTO copied (id, remark) VALUES (2, 'y')
> INSERT 0 1
SELECT id, remark FROM copied ORDER BY 1
> 1|NULL
> 2|y
CREATE INDEX by_amount ON orders (amount)
> CREATE INDEX
CREATE UNIQUE INDEX ON orders ((amount + 1))
> CREATE INDEX
DROP INDEX by_amount
> DROP INDEX
DROP INDEX by_amount
> ERROR 42704
CREATE SCHEMA sales
> CREATE SCHEMA
ALTER TABLE copied SET SCHEMA sales
> ALTER TABLE
SELECT count(*) FROM sales.copied
> 2
SELECT count(*) FROM copied
> ERROR 42P01
SET search_path = sales, public
> SET
SELECT count(*) FROM copied
> 2
DROP SCHEMA sales
> ERROR 2BP01
DROP SCHEMA sales CASCADE
> DROP SCHEMA
DROP TABLE orders
> DROP TABLE
DROP TABLE orders
> ERROR 42P01
DROP TABLE IF EXISTS orders
> DROP TABLE
