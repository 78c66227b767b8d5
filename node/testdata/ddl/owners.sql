-- Catalog views report each relation's own schema and owner.
CREATE ROLE landlord
> CREATE ROLE
CREATE SCHEMA estate
> CREATE SCHEMA
CREATE TABLE estate.t (a int)
> CREATE TABLE
CREATE VIEW estate.v AS SELECT 1
> CREATE VIEW
CREATE MATERIALIZED VIEW estate.m AS SELECT a, count(*) FROM estate.t GROUP BY a
> CREATE MATERIALIZED VIEW
CREATE SEQUENCE estate.s
> CREATE SEQUENCE
ALTER SCHEMA estate OWNER TO landlord
> ALTER SCHEMA
ALTER TABLE estate.t OWNER TO landlord
> ALTER TABLE
ALTER VIEW estate.v OWNER TO landlord
> ALTER VIEW
ALTER MATERIALIZED VIEW estate.m OWNER TO landlord
> ALTER MATERIALIZED VIEW
ALTER SEQUENCE estate.s OWNER TO landlord
> ALTER SEQUENCE
SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_stat_user_tables WHERE schemaname = 'estate'
> m t
SELECT viewowner FROM pg_views WHERE schemaname = 'estate'
> landlord
SELECT matviewowner FROM pg_matviews WHERE schemaname = 'estate'
> landlord
SELECT sequenceowner FROM pg_sequences WHERE schemaname = 'estate'
> landlord
SELECT schema_owner FROM information_schema.schemata WHERE schema_name = 'estate'
> landlord
DROP SCHEMA estate CASCADE
> DROP SCHEMA
DROP ROLE landlord
> DROP ROLE
