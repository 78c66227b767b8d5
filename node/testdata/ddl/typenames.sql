CREATE TABLE typed (a varchar(10), b text)
> CREATE TABLE
INSERT INTO typed VALUES ('x', 'y')
> INSERT 0 1
SELECT pg_typeof(coalesce(a, b)), pg_typeof(coalesce(b, a)), pg_typeof(CASE WHEN true THEN a ELSE b END), pg_typeof(greatest(a, b)) FROM typed
> character varying|text|text|character varying
SELECT pg_typeof(coalesce(relname, 'x'::text)), pg_typeof(least(relname, 'x'::varchar)), pg_typeof((ARRAY[relname, 'x'::text])[1]) FROM pg_class WHERE relname = 'typed'
> name|name|name
SELECT pg_typeof(a) FROM (SELECT a FROM typed UNION ALL SELECT b FROM typed) u LIMIT 1
> character varying
SELECT typed, pg_typeof(typed), pg_typeof(typed)::oid = reltype, pg_typeof(row(1, 2)) FROM typed, pg_class WHERE relname = 'typed'
> (x,y)|typed|t|record
SELECT bpchar(relkind), text(relkind), "char"(65), int4('5'), text(5), date('2020-01-01'), pg_typeof("varchar"(relname)) FROM pg_class WHERE relname = 'typed'
> r|r|A|5|5|2020-01-01|character varying
SELECT int4(date '2020-01-01')
> ERROR 42883
DROP TABLE typed
> DROP TABLE
