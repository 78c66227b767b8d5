-- Expression and partial indexes index the underlying columns, and are displayed as written.
CREATE TABLE folk (id int PRIMARY KEY, name text, email varchar(40), data jsonb, at timestamp, gone timestamp)
> CREATE TABLE
CREATE INDEX ON folk (lower(name))
> CREATE INDEX
CREATE INDEX live ON folk (email DESC NULLS LAST, id) INCLUDE (name) WHERE gone IS NULL
> CREATE INDEX
CREATE INDEX kind ON folk USING btree ((data ->> 'kind'))
> CREATE INDEX
CREATE INDEX days ON folk (date_trunc('day', at))
> CREATE INDEX
CREATE INDEX pair ON folk ((name || email))
> CREATE INDEX
SELECT indexdef FROM pg_indexes WHERE tablename = 'folk' AND indexname <> 'folk_pkey' ORDER BY indexname
> CREATE INDEX days ON public.folk USING btree (date_trunc('day', at))
> CREATE INDEX folk_lower_idx ON public.folk USING btree (lower(name))
> CREATE INDEX kind ON public.folk USING btree ((data ->> 'kind'))
> CREATE INDEX live ON public.folk USING btree (email DESC NULLS LAST, id) INCLUDE (name) WHERE (gone IS NULL)
> CREATE INDEX pair ON public.folk USING btree ((name || email))
SELECT indnatts, indnkeyatts, indkey, indoption FROM pg_index WHERE indexrelid = 'live'::regclass
> 3|2|3 1 2|1 0
CREATE INDEX ON folk (lower(nosuch))
> ERROR 42703
CREATE INDEX ON folk (id) WHERE id
> ERROR 42804
CREATE INDEX ON folk ((1 + 1))
> ERROR 42P17
-- Indexes follow column renames, type changes and drops.
ALTER TABLE folk RENAME name TO email2
> ALTER TABLE
ALTER TABLE folk RENAME email TO name
> ALTER TABLE
ALTER TABLE folk RENAME email2 TO email
> ALTER TABLE
SELECT pg_get_indexdef('pair'::regclass), pg_get_indexdef('folk_lower_idx'::regclass, 1, true)
> CREATE INDEX pair ON public.folk USING btree ((email || name))|lower(email)
ALTER TABLE folk ALTER gone TYPE text
> ALTER TABLE
SELECT count(*) FROM pg_indexes WHERE indexname = 'live'
> 1
ALTER TABLE folk DROP gone
> ALTER TABLE
SELECT count(*) FROM pg_indexes WHERE indexname = 'live'
> 0
CREATE INDEX live ON folk (id)
> CREATE INDEX
DROP INDEX live, pair, kind, days, folk_lower_idx
> DROP INDEX
SELECT count(*) FROM pg_class WHERE relname = 'folk' AND reloptions::text ~ 'inverted|range|json'
> 0
DROP TABLE folk
> DROP TABLE
-- Column privileges agree with has_column_privilege.
CREATE TABLE p (a int)
> CREATE TABLE
SELECT string_agg(grantee || ' ' || privilege_type || ' ' || is_grantable, ', ' ORDER BY grantee, privilege_type) FROM information_schema.column_privileges WHERE table_name = 'p' AND column_name = 'a'
> admin INSERT YES, admin REFERENCES YES, admin SELECT YES, admin UPDATE YES
SELECT count(*) FROM information_schema.role_column_grants WHERE table_name = 'p'
> 4
DROP TABLE p
> DROP TABLE
