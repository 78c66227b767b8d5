-- Rebuilding a table as dbt does.
CREATE TABLE model AS SELECT 1 AS a
> SELECT 1
BEGIN
> BEGIN
CREATE TABLE model__dbt_tmp AS (SELECT g AS a, g * 2 AS b FROM generate_series(1, 3) g)
> SELECT 3
SELECT sum(b) FROM model__dbt_tmp
> 12
ALTER TABLE model RENAME TO model__dbt_backup
> ALTER TABLE
ALTER TABLE model__dbt_tmp RENAME TO model
> ALTER TABLE
SELECT count(*) FROM model
> 3
COMMIT
> COMMIT
DROP TABLE IF EXISTS model__dbt_backup CASCADE
> DROP TABLE
SELECT * FROM model ORDER BY 1
> 1|2
> 2|4
> 3|6
BEGIN
> BEGIN
CREATE TABLE gone (a int)
> CREATE TABLE
INSERT INTO gone VALUES (1)
> INSERT 0 1
DROP TABLE model
> DROP TABLE
SAVEPOINT s
> SAVEPOINT
CREATE VIEW of_gone AS SELECT a FROM gone
> CREATE VIEW
ROLLBACK TO s
> ROLLBACK
SELECT * FROM of_gone
> ERROR 42P01
ROLLBACK
> ROLLBACK
SELECT count(*) FROM model
> 3
SELECT * FROM gone
> ERROR 42P01
SELECT a INTO TEMPORARY "#Tableau_1" FROM model WHERE a > 1
> SELECT 2
SELECT count(*) FROM "#Tableau_1"
> 2
DROP TABLE model
> DROP TABLE
-- Objects created in one transaction stay distinct, in any creation order.
BEGIN
> BEGIN
CREATE TABLE zz (id serial PRIMARY KEY, name text)
> CREATE TABLE
CREATE TABLE aa (id serial PRIMARY KEY, name text)
> CREATE TABLE
CREATE INDEX aa_name ON aa (name)
> CREATE INDEX
INSERT INTO aa (name) VALUES ('x'), ('y')
> INSERT 0 2
DROP INDEX aa_name
> DROP INDEX
CREATE VIEW both_of AS SELECT a.id, z.name FROM aa a LEFT JOIN zz z USING (id)
> CREATE VIEW
COMMENT ON VIEW both_of IS 'made at once'
> COMMENT
COMMIT
> COMMIT
SELECT count(*), obj_description('both_of'::regclass) FROM both_of
> 2|made at once
INSERT INTO zz (name) VALUES ('z') RETURNING id
> 1
DROP TABLE aa, zz CASCADE
> DROP TABLE

-- After DDL, a transaction deletes many of its own rows, whose positions in the segment lie on both sides of 65,536.
CREATE TABLE shifted AS SELECT generate_series(1, 60000) AS i
> SELECT 60000
BEGIN
> BEGIN
INSERT INTO shifted SELECT generate_series(60001, 80000)
> INSERT 0 20000
COMMENT ON TABLE shifted IS 'splits the commit'
> COMMENT
DELETE FROM shifted WHERE i > 60000 AND i % 2 = 0
> DELETE 10000
COMMIT
> COMMIT
SELECT count(*), max(i) FROM shifted
> 70000|79999
DROP TABLE shifted
> DROP TABLE
