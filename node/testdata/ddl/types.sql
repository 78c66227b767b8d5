-- Column types that can be written only through SQL.
CREATE TABLE kinds (id int PRIMARY KEY, doc jsonb, took interval, host inet, net cidr, price money, mac macaddr, flags bit(4), few varbit(6), at timetz, n numeric, spans interval[])
> CREATE TABLE
INSERT INTO kinds VALUES (1, '{"b":1,  "a":2}', '1 mon 2 days', '10.0.0.1/8', '10.0.0.0/8', 12.34, '08:00:2b:01:02:03', b'0101', b'11', '12:00+02', 'Infinity', '{1 day,2:00}')
> INSERT 0 1
INSERT INTO kinds VALUES (2, '[1,2]', '30 days', '192.168.1.1', '192.168.0.0/16', '$1,000.50', '08:00:2b:01:02:04', '1111', '101', '11:00+00', '-Infinity')
> INSERT 0 1
INSERT INTO kinds VALUES (4, '{"a":{"x":1}}', '-1 day', '::1', '::/0', -5, '08:00:2b:01:02:02', '0000', '', '10:00+00', 'NaN')
> INSERT 0 1
SELECT * FROM kinds ORDER BY id
> 1|{"a": 2, "b": 1}|1 mon 2 days|10.0.0.1/8|10.0.0.0/8|$12.34|08:00:2b:01:02:03|0101|11|12:00:00+02|Infinity|{"1 day",02:00:00}
> 2|[1, 2]|30 days|192.168.1.1|192.168.0.0/16|$1,000.50|08:00:2b:01:02:04|1111|101|11:00:00+00|-Infinity|NULL
> 4|{"a": {"x": 1}}|-1 days|::1|::/0|-$5.00|08:00:2b:01:02:02|0000||10:00:00+00|NaN|NULL
SELECT doc || '{"z": 3}' FROM kinds WHERE id = 1
> {"a": 2, "b": 1, "z": 3}
SELECT id FROM kinds WHERE doc = '{"a":2,"b":1}' OR doc @> '{"a":{"x":1}}' ORDER BY id
> 1
> 4
SELECT id FROM kinds WHERE took = '1 mon'
> 2
SELECT id FROM kinds WHERE took < '10 days'
> 4
SELECT id FROM kinds ORDER BY host
> 1
> 2
> 4
SELECT id FROM kinds WHERE price > 0::money ORDER BY price DESC
> 2
> 1
SELECT sum(price), max(took), count(DISTINCT host) FROM kinds
> $1,007.84|1 mon 2 days|3
SELECT avg(x) FROM (VALUES (interval '1 day'), ('3 days')) t (x)
> 2 days
SELECT id, n FROM kinds ORDER BY n
> 2|-Infinity
> 1|Infinity
> 4|NaN
INSERT INTO kinds (id, flags) VALUES (9, '101')
> ERROR 22026
INSERT INTO kinds (id, few) VALUES (9, '1010101')
> ERROR 22001
CREATE UNIQUE INDEX ON kinds (took)
> CREATE INDEX
INSERT INTO kinds (id, took) VALUES (9, '1 mon')
> ERROR 23505
CREATE TABLE docs (doc jsonb PRIMARY KEY)
> ERROR 0A000
DROP TABLE kinds
> DROP TABLE

-- FETCH FIRST … WITH TIES
SELECT v FROM (VALUES (1), (2), (2), (3)) t (v) ORDER BY v FETCH FIRST 2 ROWS WITH TIES
> 1
> 2
> 2
SELECT v FROM (VALUES (1), (2), (2), (3)) t (v) ORDER BY v DESC OFFSET 1 FETCH FIRST ROW WITH TIES
> 2
> 2
SELECT v FROM (VALUES (1), (2), (2), (3)) t (v) FETCH FIRST 2 ROWS WITH TIES
> ERROR 42601

-- Arrays of several dimensions
SELECT ARRAY[[1,2],[3,4]], '{{a,b},{c,NULL}}'::text[], ARRAY[ARRAY[1], '{2}'], (ARRAY[[1,2],[3,4]])[2][1], (ARRAY[[1,2],[3,4]])[2], (ARRAY[[1,2],[3,4]])[:2][2:]
> {{1,2},{3,4}}|{{a,b},{c,NULL}}|{{1},{2}}|3|NULL|{{2},{4}}
SELECT array_dims(a), array_length(a, 2), cardinality(a), array_to_string(a, ','), a || ARRAY[5,6], 3 = ANY (a), a @> '{4}'::int[] FROM (SELECT '{{1,2},{3,4}}'::int[]) t (a)
> [1:2][1:2]|2|4|1,2,3,4|{{1,2},{3,4},{5,6}}|t|t
SELECT unnest(ARRAY[[1,2],[3,4]])
> 1
> 2
> 3
> 4
SELECT '{{1,2},{3}}'::int[]
> ERROR 22P02
SELECT ARRAY[[1,2],[3]]
> ERROR 2202E
