CREATE LOCAL TEMPORARY TABLE "#Tableau_01_sid" ("X (copy)" int, b text) ON COMMIT PRESERVE ROWS
> CREATE TABLE
INSERT INTO "#Tableau_01_sid" VALUES (1, 'a'), (2, 'b')
> INSERT 0 2
SELECT sum("X (copy)") FROM "#Tableau_01_sid"
> 3
BEGIN
> BEGIN
INSERT INTO "#Tableau_01_sid" VALUES (3, 'c')
> INSERT 0 1
CREATE TEMP TABLE short (a int) ON COMMIT DROP
> CREATE TABLE
SELECT count(*) FROM "#Tableau_01_sid"
> 3
ROLLBACK
> ROLLBACK
SELECT count(*) FROM "#Tableau_01_sid"
> 2
SELECT count(*) FROM short
> ERROR 42P01
ALTER TABLE "#Tableau_01_sid" ADD COLUMN c int DEFAULT 5
> ALTER TABLE
INSERT INTO "#Tableau_01_sid" (b) VALUES ('d')
> INSERT 0 1
SELECT * FROM "#Tableau_01_sid" ORDER BY b
> 1|a|5
> 2|b|5
> NULL|d|5
TRUNCATE "#Tableau_01_sid"
> TRUNCATE TABLE
SELECT count(*) FROM "#Tableau_01_sid"
> 0
SELECT table_schema, column_name FROM information_schema.columns WHERE table_name = '#Tableau_01_sid' AND ordinal_position = 1
> pg_temp|X (copy)
DROP TABLE "#Tableau_01_sid"
> DROP TABLE
SELECT * FROM "#Tableau_01_sid"
> ERROR 42P01
CREATE TEMP TABLE base (a int, b varchar(5))
> CREATE TABLE
INSERT INTO base VALUES (1, 'x'), (2, 'y')
> INSERT 0 2
CREATE OR REPLACE TEMPORARY VIEW few AS SELECT a, b FROM base WHERE a > 1
> CREATE VIEW
CREATE VIEW fewer AS SELECT a FROM few
> CREATE VIEW
SELECT a, b FROM few
> 2|y
CREATE OR REPLACE TEMPORARY VIEW few AS SELECT a, b FROM base WHERE a < 2
> CREATE VIEW
SELECT a FROM fewer
> 1
SELECT relname, relkind, relpersistence FROM pg_class WHERE relnamespace = 'pg_temp'::regnamespace ORDER BY relname
> base|r|t
> few|v|t
> fewer|v|t
CREATE VIEW public.lasting AS SELECT a FROM few
> ERROR 42P16
CREATE MATERIALIZED VIEW lasting AS SELECT a FROM few
> ERROR 0A000
ALTER TABLE base ADD COLUMN c int
> ERROR 2BP01
DROP TABLE base
> ERROR 2BP01
BEGIN
> BEGIN
DROP VIEW few CASCADE
> DROP VIEW
SELECT a FROM fewer
> ERROR 42P01
ROLLBACK
> ROLLBACK
SELECT a FROM fewer
> 1
ALTER VIEW few RENAME TO several
> ALTER VIEW
SELECT a FROM fewer
> 1
DROP TABLE base CASCADE
> DROP TABLE
SELECT a FROM several
> ERROR 42P01
CREATE TEMP VIEW seven AS SELECT 7 AS n
> CREATE VIEW
SELECT n FROM seven
> 7
DISCARD TEMP
> DISCARD TEMP
SELECT n FROM seven
> ERROR 42P01
