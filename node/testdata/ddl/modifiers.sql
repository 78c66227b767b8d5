-- Columns with a time precision round their values.
CREATE TABLE rounded (a timestamp(3), b time(0), c timestamptz(1), d timetz(0), e timestamp(0)[], f timestamp(6), g varchar(9) DEFAULT 'new')
> CREATE TABLE
INSERT INTO rounded VALUES ('2024-01-01 10:00:00.1236', '10:00:00.6', '1999-01-01 00:00:00.25+00', '10:00:00.5+01', '{"2024-01-01 00:00:00.5",NULL}', '2024-01-01 00:00:00.123456')
> INSERT 0 1
SELECT a, b, c AT TIME ZONE 'UTC', d, e, f FROM rounded
> 2024-01-01 10:00:00.124|10:00:01|1999-01-01 00:00:00.2|10:00:01+01|{"2024-01-01 00:00:01",NULL}|2024-01-01 00:00:00.123456
UPDATE rounded SET a = a + interval '0.0007 s' RETURNING a
> 2024-01-01 10:00:00.125
ALTER TABLE rounded ALTER f TYPE timestamp(2), ALTER a TYPE timestamp(4)
> ALTER TABLE
SELECT f FROM rounded
> 2024-01-01 00:00:00.12
SELECT format_type(atttypid, atttypmod), datetime_precision, column_default FROM pg_attribute JOIN information_schema.columns ON column_name = attname WHERE table_name = 'rounded' AND attrelid = 'rounded'::regclass ORDER BY attname
> timestamp(4) without time zone|4|NULL
> time(0) without time zone|0|NULL
> timestamp(1) with time zone|1|NULL
> time(0) with time zone|0|NULL
> timestamp(0) without time zone[]|NULL|NULL
> timestamp(2) without time zone|2|NULL
> character varying(9)|NULL|'new'::character varying
-- char(n) pads its values and ignores trailing spaces in comparisons.
CREATE TABLE padded (code char(3) PRIMARY KEY, n int)
> CREATE TABLE
CREATE TABLE padded_refs (code char(5) REFERENCES padded)
> CREATE TABLE
INSERT INTO padded VALUES ('a', 1), ('bcd', 2)
> INSERT 0 2
INSERT INTO padded VALUES ('a ', 3)
> ERROR 23505
INSERT INTO padded VALUES ('abcd', 3)
> ERROR 22001
INSERT INTO padded_refs VALUES ('a')
> INSERT 0 1
INSERT INTO padded_refs VALUES ('b')
> ERROR 23503
DELETE FROM padded WHERE code = 'a'
> ERROR 23503
SELECT code, length(code), octet_length(code), code || '.' FROM padded WHERE code = 'a'
> a  |1|3|a.
SELECT n FROM padded WHERE code = 'a '::varchar AND code !~ 'a$'
> 1
SELECT count(*) FROM (SELECT code FROM padded UNION SELECT code FROM padded_refs UNION SELECT 'a ') u
> 2
SELECT n FROM padded JOIN padded_refs USING (code)
> 1
SELECT data_type, character_maximum_length FROM information_schema.columns WHERE table_name = 'padded_refs'
> character|5
DROP TABLE rounded, padded_refs, padded
> DROP TABLE
