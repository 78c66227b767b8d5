-- Nothing that the checks read may expire or be merged. The restore window is off at first, to keep the fixture small.
\POST /cluster/configs {"alluvium.tasks": "off", "alluvium.restore.window": "0s", "alluvium.audit.retention": "36500d", "alluvium.audit.events": "changes"}
\sleep 5s
CREATE ROLE support
\POST /cluster/configs {"alluvium.audit.events": "none"}
-- Audit entries move to the deep store after an hour.
\sleep 61m

-- Every type.
CREATE TABLE types (id int, bo boolean, i2 smallint, i8 bigint, f4 real, f8 float8, n numeric, n9 numeric(9,2), n30 numeric(30,5), mo money,
  da date, ti time, tz timetz, ts timestamp, tstz timestamptz, iv interval,
  te text, vc varchar(9), ch char(3), sy symbol, js json, jb jsonb, ba bytea, uu uuid,
  bi bit(3), vb varbit, ip inet, net cidr, mac macaddr, mac8 macaddr8, ints int[], texts text[], grid int[][])
INSERT INTO types VALUES
  (1, true, -32768, 9223372036854775807, 1.5, -2.5e300, 1.250, 1234567.89, 1234567890123456789012345.12345, 12.34,
   '2024-02-29', '09:30:00.000001', '09:30+01', '2024-02-29 12:00:00.5', '2024-02-29 12:00+02', '1 mon 2 days 3 sec',
   'café', 'short', 'ab', 'red', '{"b":1, "a":2}', '{"b":1, "a":[2.50]}', '\x00ff', '01234567-89ab-cdef-0123-456789abcdef',
   '101', '11', '192.0.2.1/24', '192.0.2.0/24', '02:00:00:00:00:01', '02:00:00:00:00:00:00:01', '{1,NULL}', '{a,""}', '{{1,2},{3,4}}'),
  (2, false, 7, -1, 'NaN', '-Infinity', 'NaN', -0.01, -1, -1,
   'infinity', '00:00', '23:00-08', '0044-03-15 BC', '-infinity', '-1 day',
   '', 'x', 'abc', 'blue', '[]', '7', '', 'ffffffff-ffff-ffff-ffff-ffffffffffff',
   '000', '0', '2001:db8::1', '2001:db8::/32', '02:00:00:00:00:02', '02:00:00:00:00:00:00:02', '{}', '{NULL}', '{}')
INSERT INTO types (id) VALUES (3)
\POST /tables/types/forceCommit

-- Every encoding. The checks compare the table with the view that filled it.
CREATE VIEW encodings_source AS SELECT i, 'day ' || i / 500 AS sorted, 'customer ' || i / 8 * 7919 % 100 AS runs,
  'city ' || h % 500 AS city, 'country ' || h % 500 % 300 AS derived, 7 AS const, nullif(h, 0) AS number,
  CASE WHEN i % 500 = 0 THEN pi() ELSE h::float8 / 100 END AS price, (i + 1)::float8 / 7 AS ratio,
  timestamp '2009-01-01' + i * interval '1 hour' AS at, 'https://example.org/pages/' || i AS page,
  'note ' || i AS lz4, 'note ' || i AS zstd, h / 4.0 AS amount,
  jsonb_build_object('id', i % 500, 'kind', 'k' || i % 5, 'ok', i % 2 = 0, 'at', '2009-01-0' || 1 + i % 9,
    'item', jsonb_build_object('price', i % 50 * 0.25, 'tags', jsonb_build_array(i % 3))) ||
    CASE WHEN i % 100 = 0 THEN jsonb_build_object('rare' || i, i) ELSE '{}' END AS doc
  FROM (SELECT i, i::bigint * i * 7919 % 100003 AS h FROM generate_series(0, 2999) i) s
CREATE TABLE encodings WITH (metrics = 'number, price, ratio, amount', inverted = page, config = '{"fieldConfigList": [
  {"name": "lz4", "encodingType": "RAW", "compressionCodec": "LZ4"}, {"name": "zstd", "encodingType": "RAW", "compressionCodec": "ZSTANDARD"}]}')
  AS SELECT * FROM encodings_source
\POST /tables/encodings/forceCommit

-- Zone maps, stripes and dictionary blocks need a large segment. Only a remote reader uses the last two.
CREATE VIEW large_source AS SELECT i / 100 AS step, (i % 64 + 1)::float8 / 7 AS striped, (i / 4 * 1e20)::numeric(30,0) AS blocked,
  i % 2048 * 1031 % 2048 AS ranged FROM generate_series(0, 69999) i
CREATE TABLE large WITH (no_dictionary = 'step, striped', range = ranged, tiers = '1 minute: s3') AS SELECT * FROM large_source
\POST /tables/large/forceCommit

-- Every index, and a star-tree.
CREATE TABLE indexed (id int, shop int, tag text, labels text[], code bigint, note text, doc json, props jsonb, place bytea, at timestamp)
  WITH (sorted_by = shop, inverted = 'tag, labels', bloom = 'code, tag', text_index = note, json_index = doc, config = '{"fieldConfigList": [
  {"name": "place", "indexTypes": ["H3"], "properties": {"resolutions": "5"}},
  {"name": "at", "indexTypes": ["TIMESTAMP"], "timestampConfig": {"granularities": ["DAY"]}}]}')
CREATE INDEX ON indexed ((props->>'user'))
CREATE MATERIALIZED VIEW by_shop AS SELECT shop, count(*) AS n, sum(id) AS total, approx_count_distinct(id % 5) AS kinds FROM indexed GROUP BY shop
INSERT INTO indexed SELECT i, i % 4, 'tag' || i % 1000, ARRAY['all', 'label' || i % 1000], i * 2, 'Disk failure in rack' || i % 1000,
  json_build_object('items', json_build_array(json_build_object('sku', 's' || i % 1000))), jsonb_build_object('user', 'u' || i % 1000),
  ST_POINT(i % 100, 10, true), timestamp '2009-01-01' + i * interval '1 hour' FROM generate_series(0, 1999) i
\POST /tables/indexed/forceCommit
CREATE TABLE vectors (id int, embedding real[])
CREATE INDEX ON vectors USING hnsw (embedding vector_l2_ops)
INSERT INTO vectors SELECT i, array_fill((i % 20)::real, ARRAY[24]) || array_fill((i / 20)::real, ARRAY[24]) FROM generate_series(0, 399) i
\POST /tables/vectors/forceCommit

-- Every table model.
CREATE TABLE accounts (id serial PRIMARY KEY, email text UNIQUE, balance int CHECK (balance >= 0), old int) WITH (buckets = 2)
INSERT INTO accounts (email, balance) SELECT 'user' || i || '@example.com', i FROM generate_series(1, 100) i
CREATE TABLE payments (account int REFERENCES accounts)
\POST /tables/accounts/forceCommit
CREATE TABLE orders (id int, shop text, version int, PRIMARY KEY (id, shop))
  WITH (stream = kafka, stream.brokers = 'kafka:9092', stream.topic = orders, mode = upsert, compare_by = version)
\produce orders SELECT json_build_object('id', i, 'shop', 'north', 'version', 1) FROM generate_series(1, 50) i
CREATE TABLE stock (sku text PRIMARY KEY, version int)
  WITH (stream = kafka, stream.brokers = 'kafka:9092', stream.topic = stock, mode = upsert, compare_by = version, stream.writable = true, buckets = 3)
\produce stock SELECT json_build_object('sku', 's' || i, 'version', 1) FROM generate_series(1, 50) i
CREATE TABLE meters (id int PRIMARY KEY, total bigint, tags text[])
  WITH (stream = kafka, stream.brokers = 'kafka:9092', stream.topic = meters, mode = partial_upsert, stream.writable = true,
  config = '{"upsertConfig": {"partialUpsertStrategies": {"total": "INCREMENT", "tags": "UNION"}}}')
INSERT INTO meters VALUES (1, 1, '{a}')
\produce meters SELECT '{"id": 1, "total": 10, "tags": ["a", "b"]}'
CREATE TABLE customers (id int PRIMARY KEY, name text, __deleted boolean)
  WITH (stream = kafka, stream.brokers = 'kafka:9092', stream.topic = customers, stream.decoder = debezium, mode = upsert, deleted_by = '__deleted')
\produce customers SELECT json_build_object('op', 'c', 'after', json_build_object('id', i, 'name', 'c' || i), 'source', json_build_object('lsn', i))
  FROM generate_series(1, 3) i
\produce customers SELECT '{"op": "d", "before": {"id": 2}, "after": null, "source": {"lsn": 4}}'
CREATE TABLE visits (at timestamp, origin text) WITH (time_column = at, stream = kafka, stream.brokers = 'kafka:9092', stream.topic = visits)
\produce visits SELECT json_build_object('at', timestamp '2009-01-01' + i * interval '2 days', 'origin', 'stream') FROM generate_series(0, 2) i
\POST /tables {"tableName": "visits", "tableType": "OFFLINE", "segmentsConfig": {"timeColumnName": "at", "replication": "1"}}
\load visits_OFFLINE SELECT json_build_object('at', timestamp '2009-01-01' + i * interval '2 days', 'origin', 'file') FROM generate_series(0, 1) i
CREATE TABLE rates (bond text, rate numeric(6,2), vf date, vt date, KEY (bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
PUT INTO rates VALUES ('a', 4, '2009-01-01', NULL), ('b', 5, '2009-01-01', NULL), ('erased', 6, '2009-01-01', NULL)
CREATE TAG 'first' ON rates
-- The hash of a key selects its bucket.
CREATE VIEW keys AS SELECT i, i::bigint AS b, 'k' || i AS t, i::numeric(9,2) AS n9, i::numeric(30,2) AS n30, i::float8 AS f,
  date '2009-01-01' + i AS d, md5(i::text)::uuid AS u, i % 2 = 0 AS even FROM generate_series(1, 40) i
CREATE TABLE placed (i int, b bigint, t text, n9 numeric(9,2), n30 numeric(30,2), f float8, d date, u uuid, even boolean, version int,
  PRIMARY KEY (i, b, t, n9, n30, f, d, u, even)) WITH SYSTEM VERSIONING WITH (buckets = 2)
PUT INTO placed SELECT *, 1 FROM keys
\sleep 10s
\POST /tables/orders/forceCommit
\POST /tables/visits_REALTIME/forceCommit
ALTER TABLE placed SET (buckets = 3)
ERASE FROM rates WHERE bond = 'erased'
DELETE FROM accounts WHERE id % 10 = 0

-- Frozen groups of a materialized view.
CREATE TABLE calls (at timestamp, customer int) WITH (time_column = at, retention = '30 days')
CREATE MATERIALIZED VIEW daily WITH (retention = '100 years') AS
  SELECT date_trunc('day', at) AS day, count(*) AS n, approx_count_distinct(customer) AS customers FROM calls GROUP BY 1
INSERT INTO calls SELECT '2009-01-01', i % 7 FROM generate_series(1, 20) i
\POST /tables/calls/forceCommit
\sleep 2m
\POST /periodictask/run?taskname=RetentionManager
\await SELECT count(*) FROM calls => 0

-- A wipe takes a Raft snapshot. The later changes are only in the Raft log and the archive's journals.
\POST /v1/wipe
\sleep 10m
\POST /cluster/configs {"alluvium.restore.window": "876000h"}
ALTER TABLE accounts DROP COLUMN old, ADD COLUMN plan text DEFAULT 'free', ALTER COLUMN balance TYPE bigint
UPDATE accounts SET balance = 1000 WHERE id = 1
CREATE FUNCTION doubled(x bigint) RETURNS bigint LANGUAGE sql AS 'SELECT 2 * x'
COMMENT ON TABLE accounts IS 'customers'
CREATE USER desk IN ROLE support
GRANT SELECT ON accounts TO support
ALTER TABLE accounts ENABLE ROW LEVEL SECURITY
CREATE POLICY first_two ON accounts TO support USING (id <= 2)
CREATE MASK short_email ON accounts (email) TO support AS TRUNCATE 5
\PUT /v1/dashboards/sales {"title": "Sales", "panels": [{"title": "Accounts", "sql": "SELECT count(*) FROM accounts"}]}
CREATE TABLE prices AS SELECT i AS price FROM generate_series(1, 10) i
DELETE FROM prices WHERE price = 10
\POST /v1/tables/prices/backup {"name": "monday"}
DROP TABLE prices
PUT INTO rates VALUES ('a', 4.25, '2009-06-01', NULL)
\save receipt.json RECEIPT FOR SELECT bond, rate, vf FROM rates FOR TAG 'first'

-- Unsealed rows: inside a commit, in a block object, and in journals. 65,536 rows close a block of a journal.
CREATE TABLE types_written (LIKE types)
INSERT INTO types_written SELECT * FROM types
INSERT INTO types_written SELECT types.* FROM types, generate_series(1, 199)
CREATE TABLE types_streamed (LIKE types) WITH (stream = kafka, stream.brokers = 'kafka:9092', stream.topic = types, inverted = te)
\produce types SELECT row_to_json(t) FROM types t
\produce types SELECT '{"id":3}' FROM generate_series(1, 65536)
\produce types SELECT row_to_json(t) FROM types t
\produce orders SELECT json_build_object('id', i, 'shop', 'north', 'version', 3) FROM generate_series(1, 10) i
\await SELECT count(*) FROM types_streamed => 65542
\sleep 30s
\save export.json \POST /v1/state/export

\freeze

SET result_cache = off
\await SELECT count(*) FROM types => 3
SELECT bo, i2, i8, f4, f8, n, n9, n30, mo FROM types WHERE id < 3 ORDER BY id =>
  t|-32768|9223372036854775807|1.5|-2.5e+300|1.250|1234567.89|1234567890123456789012345.12345|$12.34;
  f|7|-1|NaN|-Infinity|NaN|-0.01|-1.00000|-$1.00
SELECT da, ti, tz, ts, tstz, iv FROM types WHERE id < 3 ORDER BY id =>
  2024-02-29|09:30:00.000001|09:30:00+01|2024-02-29 12:00:00.5|2024-02-29 10:00:00+00|1 mon 2 days 00:00:03;
  infinity|00:00:00|23:00:00-08|0044-03-15 00:00:00 BC|-infinity|-1 days
SELECT te, vc, ch, sy, js, jb, ba, uu FROM types WHERE id < 3 ORDER BY id =>
  café|short|ab |red|{"b":1, "a":2}|{"a": [2.50], "b": 1}|\x00ff|01234567-89ab-cdef-0123-456789abcdef;
  |x|abc|blue|[]|7|\x|ffffffff-ffff-ffff-ffff-ffffffffffff
SELECT bi, vb, ip, net, mac, mac8, ints, texts, grid FROM types WHERE id < 3 ORDER BY id =>
  101|11|192.0.2.1/24|192.0.2.0/24|02:00:00:00:00:01|02:00:00:00:00:00:00:01|{1,NULL}|{a,""}|{{1,2},{3,4}};
  000|0|2001:db8::1|2001:db8::/32|02:00:00:00:00:02|02:00:00:00:00:00:00:02|{}|{NULL}|{}
SELECT jsonb_strip_nulls(to_jsonb(t)) FROM types t WHERE id = 3 => {"id": 3}
\await SELECT count(*) FROM types_written a JOIN types b ON a::text = b::text => 600
\await SELECT count(*), count(te) FROM types_streamed => 65542|4
SELECT count(*) FROM types_streamed a JOIN types b ON a::text = b::text WHERE a.te IN ('café', '') => 4

\await SELECT count(*) FROM encodings => 3000
SELECT count(*) FROM (TABLE encodings_source EXCEPT ALL TABLE encodings) d => 0
SELECT sum((doc->'item'->>'price')::numeric), max((doc->>'at')::date), max(doc->>'rare200') FROM encodings => 18375.00|2009-01-09|200
SELECT i FROM encodings WHERE page = 'https://example.org/pages/2345' => 2345

\await SELECT count(*) FROM large => 70000
SELECT count(*), round(sum(striped) * 7) FROM large WHERE blocked = 17000e20 => 4|138
SELECT count(*) FROM large WHERE step >= 690 => 1000
SELECT count(*) FROM large WHERE ranged BETWEEN 1 AND 3 => 102
\explain ~> by range index
SELECT count(*) FROM (TABLE large_source EXCEPT ALL TABLE large) d => 0

\await SELECT count(*) FROM indexed => 2000
SELECT max(id) FROM indexed WHERE shop = 1 => 1997
\explain ~> by sorted
SELECT sum(id) FROM indexed WHERE tag = 'tag7' => 1014
\explain ~> by inverted
SELECT sum(id) FROM indexed WHERE 'label7' = ANY (labels) => 1014
\explain ~> by inverted
SELECT sum(id) FROM indexed WHERE props->>'user' = 'u7' => 1014
\explain ~> by inverted
SELECT sum(id) FROM indexed WHERE code = 14 => 7
EXPLAIN ANALYZE SELECT sum(id) FROM indexed WHERE code = 15 ~> bloom
SELECT sum(id) FROM indexed WHERE TEXT_MATCH(note, 'disk AND rack7') => 1014
\explain ~> by text index
SELECT sum(id) FROM indexed WHERE JSON_MATCH(doc, '"$.items[*].sku" = ''s7''') => 1014
\explain ~> by json index
SELECT sum(id) FROM indexed WHERE ST_DISTANCE(place, ST_POINT(7, 10, true)) < 5000 => 19140
\explain ~> by geo index
-- This query reads the timestamp index, although EXPLAIN does not show that.
SELECT date_trunc('day', at), sum(id) FROM indexed GROUP BY 1 ORDER BY 1 LIMIT 1 => 2009-01-01 00:00:00|276
SELECT * FROM by_shop ORDER BY shop => 0|500|499000|5; 1|500|499500|5; 2|500|500000|5; 3|500|500500|5
\explain ~> star-tree
\await SELECT id FROM vectors ORDER BY l2_distance(embedding, array_fill(7::real, ARRAY[48])) LIMIT 1 => 147
\explain ~> vector index
\await SELECT * FROM daily => 2009-01-01 00:00:00|20|7

\await SELECT count(*), doubled(sum(balance)::bigint), min(plan) FROM accounts => 90|10998|free
INSERT INTO accounts (id) VALUES (5) ~> SQLSTATE 23505
INSERT INTO accounts (email) VALUES ('user5@example.com') ~> SQLSTATE 23505
INSERT INTO accounts (balance) VALUES (-1) ~> SQLSTATE 23514
INSERT INTO payments VALUES (10) ~> SQLSTATE 23503
INSERT INTO accounts (email) VALUES ('user10@example.com') RETURNING id > 100 => t
UPDATE accounts SET balance = 1
SELECT count(*), sum(balance), obj_description('accounts'::regclass) FROM accounts => 91|91|customers
SET SESSION AUTHORIZATION desk
SELECT email FROM accounts ORDER BY id => user1; user2
RESET SESSION AUTHORIZATION

\await SELECT count(*), sum(version) FROM orders => 50|70
\produce orders SELECT json_build_object('id', i, 'shop', 'north', 'version', 2) FROM generate_series(1, 51) i
\await SELECT count(*), sum(version) FROM orders => 51|112
\await SELECT count(*), sum(version) FROM stock => 50|50
\produce stock SELECT json_build_object('sku', 's' || i, 'version', 2) FROM generate_series(1, 51) i
\await SELECT count(*), sum(version) FROM stock => 51|102
\await SELECT total, tags FROM meters => 11|{a,b}
INSERT INTO meters VALUES (1, 100, '{c}')
SELECT total, tags FROM meters => 111|{a,b,c}
\produce customers SELECT '{"op": "u", "after": {"id": 3, "name": "new"}, "source": {"lsn": 5}}'
\await SELECT name FROM customers ORDER BY id => c1; new
\await SELECT origin FROM visits ORDER BY at => file; stream; stream
\await SELECT count(*), sum(version) FROM placed => 40|40
PUT INTO placed SELECT *, 2 FROM keys
SELECT count(*), sum(version) FROM placed => 40|80
\await SELECT bond, rate FROM rates FOR TAG 'first' ORDER BY 1 => a|4.00; b|5.00
PUT INTO rates VALUES ('b', 6, '2009-03-01', NULL)
SELECT bond, rate, vf FROM rates FOR VALID_TIME ALL ORDER BY 1, 3 => a|4.00|2009-01-01; a|4.25|2009-06-01; b|5.00|2009-01-01; b|6.00|2009-03-01

UNDROP TABLE prices
\await SELECT sum(price) FROM prices => 45
\POST /v1/backups/monday/restore {"name": "restored"}
\await SELECT sum(price) FROM restored => 45
\GET /v1/dashboards/sales ~> SELECT count(*) FROM accounts
\GET /v1/audit/entries ~> CREATE ROLE support
