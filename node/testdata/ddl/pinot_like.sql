-- LIKE ignores case in Pinot's dialect, but stored expressions keep their meaning.
CREATE TABLE pl (s text CHECK (s LIKE 'a%')); INSERT INTO pl VALUES ('ab')
> CREATE TABLE
> INSERT 0 1
CREATE VIEW pl_upper AS SELECT s FROM pl WHERE s LIKE 'A%'
> CREATE VIEW
SET dialect = pinot
> SET
SELECT s FROM pl WHERE s LIKE 'A%'
> ab
SELECT count(*) FROM pl_upper
> 0
INSERT INTO pl VALUES ('Ab')
> ERROR 23514
ALTER TABLE pl ADD CHECK (s LIKE 'A%')
> ERROR 23514
DELETE FROM pl WHERE s LIKE 'A%'
> DELETE 1
SET dialect = postgres
> SET
DROP VIEW pl_upper; DROP TABLE pl
> DROP VIEW
> DROP TABLE
