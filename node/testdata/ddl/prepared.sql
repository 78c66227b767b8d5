-- A prepared write sees the DDL of its own transaction.
CREATE TABLE prepared_target (a int)
> CREATE TABLE
PREPARE negative AS INSERT INTO prepared_target VALUES (-1)
> PREPARE
BEGIN
> BEGIN
ALTER TABLE prepared_target ADD CHECK (a > 0)
> ALTER TABLE
EXECUTE negative
> ERROR 23514
ROLLBACK
> ROLLBACK
EXECUTE negative
> INSERT 0 1
SELECT from_sql, prepare_time IS NOT NULL FROM pg_prepared_statements WHERE name = 'negative'
> t|t
DROP TABLE prepared_target
> DROP TABLE
