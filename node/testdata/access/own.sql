-- Features that PostgreSQL lacks or that differ: masks, attributes, tenants, actions, and policies
-- under views.

CREATE TABLE people (id int PRIMARY KEY, region text, email text, card bigint, born date, CHECK (id < 100))
> CREATE TABLE
INSERT INTO people VALUES (1, 'eu', 'ann@example.com', 4111, '1990-05-06'), (2, 'us', 'bob@example.com', 4222, '1980-01-02'), (3, 'eu', NULL, NULL, NULL)
> INSERT 0 3
CREATE ROLE support; CREATE ROLE readers; CREATE USER sue IN ROLE support, readers; GRANT SELECT, UPDATE, DELETE ON people TO readers
> CREATE ROLE
> CREATE ROLE
> CREATE ROLE
> GRANT
CREATE MASK short ON people (email) TO support AS TRUNCATE 3
> CREATE MASK
CREATE MASK cards ON people (card) EXCEPT alluvium_auditor AS HASH
> CREATE MASK
CREATE MASK years ON people (born) TO support AS (date_trunc('year', born))
> CREATE MASK
CREATE MASK bad ON people (born) AS TRUNCATE 3
> ERROR 42804
CREATE MASK bad ON people (born) AS HASH
> ERROR 42804
CREATE MASK bad ON people (born) AS ((SELECT now()))
> ERROR 0A000
CREATE MASK bad ON people (born) TO nobody AS NULL
> ERROR 42704
CREATE MASK bad ON people AS NULL
> ERROR 42601
ALTER TABLE people ALTER card TYPE text
> ERROR 0A000
SELECT mask, column_name, roles, except_roles, replacement FROM system.masks
> cards|card|{public}|{alluvium_auditor}|HASH
> short|email|{support}|{}|TRUNCATE 3
> years|born|{support}|{}|(date_trunc('year', born))
CREATE VIEW everybody AS SELECT * FROM people; CREATE MATERIALIZED VIEW kept AS SELECT id, email FROM people; GRANT SELECT ON everybody, kept TO readers
> CREATE VIEW
> SELECT 3
> GRANT

SET SESSION AUTHORIZATION sue
> SET
SELECT id, email, card IS NULL, card IN (4111, 4222), born FROM people ORDER BY id
> 1|ann|f|f|1990-01-01
> 2|bob|f|f|1980-01-01
> 3|NULL|t|NULL|NULL
SELECT count(*) FROM people WHERE email LIKE '%example%' OR born = '1990-05-06' OR card = 4111
> 0
SELECT count(DISTINCT card), max(email) FROM people
> 2|bob
SELECT p::text LIKE '%example%', row_to_json(p)::text LIKE '%4111,%' FROM people p WHERE id = 1
> f|f
SELECT e.email, k.email FROM everybody e JOIN kept k USING (id) WHERE id = 1
> ann|ann
SELECT count(*) FROM people a JOIN people b USING (card)
> 2
UPDATE people SET region = email WHERE id = 2 RETURNING region, email
> bob|bob
UPDATE people SET region = 'us' WHERE email = 'bob'
> UPDATE 1
-- Switching to a role with fewer masks does not remove any mask.
SET ROLE readers
> SET
SELECT email FROM people WHERE id = 1
> ann
RESET ROLE
> RESET
EXPLAIN ANALYZE SELECT * FROM people
> ERROR 42501
DROP MASK short ON people
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
SELECT email, card, born FROM people WHERE id = 2
> bob@example.com|4222|1980-01-02
DROP MASK short ON people; DROP MASK IF EXISTS short ON people
> DROP MASK
> DROP MASK

-- user_attribute returns the user's own attribute, or else the attribute of the nearest granted
-- role.
ALTER TABLE people ENABLE ROW LEVEL SECURITY; CREATE POLICY regional ON people USING (region = user_attribute('region'))
> ALTER TABLE
> CREATE POLICY
ALTER ROLE support SET attribute.region = 'us'
> ALTER ROLE
SET SESSION AUTHORIZATION sue
> SET
SELECT id FROM people UNION ALL SELECT id FROM everybody UNION ALL SELECT id FROM kept
> 2
> 2
> 2
ALTER ROLE sue SET attribute.region = 'eu'
> ERROR 42501
SET attribute.region = 'eu'
> SET
SELECT id FROM people
> 2
SELECT count(*) FROM system.segments
> 0
SELECT n_live_tup, pg_relation_size('people') FROM pg_stat_user_tables WHERE relname = 'people'
> 0|0
SELECT * FROM system.instances
> ERROR 42501
TRUNCATE people
> ERROR 42501
MERGE INTO people USING (SELECT 1 AS k) s ON id = k WHEN MATCHED THEN DELETE
> ERROR 42501
COPY people TO 's3://bucket/out/'
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
ALTER ROLE sue SET attribute.region = 'eu'
> ALTER ROLE
SET SESSION AUTHORIZATION sue
> SET
SELECT id FROM people ORDER BY id
> 1
> 3
RESET SESSION AUTHORIZATION
> RESET
ALTER TABLE people DROP COLUMN region CASCADE
> ALTER TABLE
SET SESSION AUTHORIZATION sue
> SET
SELECT count(*) FROM people
> 0
RESET SESSION AUTHORIZATION
> RESET

-- Temporal tables: current policies also apply to history.
CREATE TABLE rates (bond text, desk text, rate int, vf date, vt date, KEY (bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
> CREATE TABLE
PUT INTO rates VALUES ('a', 'eu', 1, '2024-01-01', NULL), ('b', 'us', 2, '2024-01-01', NULL)
> INSERT 0 2
CREATE TAG 'first'
> CREATE TAG
PUT INTO rates VALUES ('a', 'eu', 3, '2024-01-01', NULL), ('b', 'us', 4, '2024-01-01', NULL)
> INSERT 0 2
GRANT ALL ON rates TO sue; ALTER TABLE rates ENABLE ROW LEVEL SECURITY; CREATE POLICY desks ON rates USING (desk = user_attribute('region'))
> GRANT
> ALTER TABLE
> CREATE POLICY
CREATE MASK tenfold ON rates (rate) AS (rate * 10)
> CREATE MASK
CREATE MASK bad ON rates (vf) AS NULL
> ERROR 0A000
SET SESSION AUTHORIZATION sue
> SET
SELECT bond, rate FROM rates FOR SYSTEM_TIME AS OF TAG 'first'
> a|10
SELECT bond, rate FROM HISTORY(rates) ORDER BY rate
> a|10
> a|30
SELECT DISTINCT bond FROM DIFF(rates, TAG 'first', TAG 'first') UNION ALL SELECT a.bond FROM rates a SEQUENCED JOIN rates b USING (bond)
> a
SELECT x.bond, r.rate FROM (VALUES ('a', date '2024-02-01'), ('b', date '2024-02-01')) x (bond, day) ASOF JOIN rates r ON x.bond = r.bond AND x.day WITHIN r.VALID_TIME
> a|30
PUT INTO rates VALUES ('b', 'eu', 0, '2024-01-01', NULL)
> ERROR 42501
VERIFY rates
> ERROR 42501
ROLLBACK TABLE rates TO TAG 'first'
> ERROR 42501
ERASE FROM rates WHERE bond = 'b'
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET

-- Nearest-neighbor search considers only visible rows.
CREATE TABLE things (id int, region text, v real[]); CREATE INDEX ON things USING hnsw (v) WITH (dimensions = 2)
> CREATE TABLE
> CREATE INDEX
INSERT INTO things VALUES (1, 'us', '{0,0}'), (2, 'eu', '{5,5}'), (3, 'eu', '{9,9}')
> INSERT 0 3
GRANT SELECT ON things TO sue; ALTER TABLE things ENABLE ROW LEVEL SECURITY; CREATE POLICY regional ON things USING (region = user_attribute('region'))
> GRANT
> ALTER TABLE
> CREATE POLICY
SET SESSION AUTHORIZATION sue
> SET
SELECT id FROM things WHERE vector_similarity(v, '{0,0}', 1) AND 6 / (id - 1) > 0
> 2
SELECT id FROM things ORDER BY l2_distance(v, '{0,0}') LIMIT 1
> 2
RESET SESSION AUTHORIZATION
> RESET

-- Tenants, actions and built-in roles.
CREATE USER ten; CREATE USER ops IN ROLE alluvium_operator; CREATE USER ana IN ROLE alluvium_analyst; CREATE TABLE plain (a int)
> CREATE ROLE
> CREATE ROLE
> CREATE ROLE
> CREATE TABLE
GRANT SELECT ON TENANT DefaultTenant TO ten; GRANT INSERT ON TENANT other TO ten; GRANT AUDIT ON DATABASE alluvium TO ten
> GRANT
> GRANT
> GRANT
SELECT u, has_table_privilege(u, 'plain', 'select'), has_table_privilege(u, 'plain', 'insert'), has_database_privilege(u, 'alluvium', 'operate'),
  has_database_privilege(u, 'alluvium', 'audit'), has_database_privilege(u, 'alluvium', 'keys') FROM unnest('{ten,ops,ana}'::name[]) u
> ten|t|f|f|t|f
> ops|f|f|t|f|f
> ana|t|f|f|f|f
GRANT CREATE ON SCHEMA public TO ten; ALTER ROLE ten CREATEROLE
> GRANT
> ALTER ROLE
CREATE TABLE capped (a int) WITH (config = '{"quota": {"storage": "1024M"}}'); ALTER TABLE capped OWNER TO ten
> CREATE TABLE
> ALTER TABLE
SET SESSION AUTHORIZATION ten
> SET
ALTER TABLE capped SET (inverted = a)
> ALTER TABLE
ALTER TABLE capped SET (config = '{"quota": {"storage": "2G"}}')
> ERROR 42501
DROP TABLE capped
> DROP TABLE
CREATE TABLE fed (a int) WITH (stream = kafka, stream.topic = 'theirs', stream.brokers = '127.0.0.1:1')
> ERROR 42501
CREATE TABLE indexed (a int, b text) WITH (inverted = 'b')
> CREATE TABLE
CREATE TABLE past (k int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
> CREATE TABLE
CREATE USER made PASSWORD 'secret'
> CREATE ROLE
ALTER ROLE made NOLOGIN
> ALTER ROLE
SET ROLE made
> ERROR 42501
ALTER ROLE sue PASSWORD 'taken'
> ERROR 42501
ALTER ROLE made BYPASSRLS
> ERROR 42501
CREATE USER more IN ROLE alluvium_analyst
> ERROR 42501
GRANT alluvium_admin TO ten
> ERROR 42501
DROP ROLE made
> DROP ROLE
RESET SESSION AUTHORIZATION
> RESET

-- Session state cannot change the meaning of a policy, or of a default for other users.
CREATE TABLE early (id int, at timestamptz); INSERT INTO early VALUES (1, '2024-01-01 20:00+00'), (2, '2024-01-02 05:00+00')
> CREATE TABLE
> INSERT 0 2
ALTER TABLE early ENABLE ROW LEVEL SECURITY; CREATE POLICY first_day ON early USING (at < '2024-01-02')
> ALTER TABLE
> CREATE POLICY
CREATE MATERIALIZED VIEW copied AS SELECT id FROM early
> SELECT 2
SET SESSION AUTHORIZATION ana; SET timezone = 'America/Los_Angeles'
> SET
> SET
SELECT id FROM early
> 1
SELECT count(*) FROM system.tables WHERE table_name LIKE 'copied%'
> 0
RESET SESSION AUTHORIZATION; RESET timezone
> RESET
> RESET
CREATE FUNCTION stamp() RETURNS text LANGUAGE sql AS $$SELECT 'ours'$$; CREATE TABLE stamped (id int, s text DEFAULT stamp()); CREATE SCHEMA AUTHORIZATION ten
> CREATE FUNCTION
> CREATE TABLE
> CREATE SCHEMA
CREATE SEQUENCE tickets START 100; GRANT INSERT ON stamped TO ten; SET SESSION AUTHORIZATION ten
> CREATE SEQUENCE
> GRANT
> SET
CREATE FUNCTION ten.stamp() RETURNS text LANGUAGE sql AS $$SELECT 'theirs'$$; SET search_path = ten, public
> CREATE FUNCTION
> SET
INSERT INTO stamped (id) VALUES (1)
> INSERT 0 1
RESET search_path; RESET SESSION AUTHORIZATION
> RESET
> RESET
INSERT INTO stamped (id) VALUES (2) RETURNING s
> ours

-- Other users' objects leak no information and cannot become dependencies.
SET SESSION AUTHORIZATION ten
> SET
CREATE SEQUENCE tied OWNED BY plain.a
> ERROR 42501
ALTER SEQUENCE tickets MAXVALUE 2
> ERROR 42501
SELECT last_value FROM pg_sequences WHERE sequencename = 'tickets'
> NULL
SET SESSION AUTHORIZATION ops
> SET
MERGE INTO plain USING (SELECT 1) s ON true WHEN MATCHED THEN DO NOTHING
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET

-- An array cast is not evaluated on hidden rows.
CREATE TABLE tagged (desk text, tags text[]); INSERT INTO tagged VALUES ('mine', '{1}'), ('theirs', '{secret}'); CREATE TABLE desks AS SELECT 'mine' AS desk
> CREATE TABLE
> INSERT 0 2
> SELECT 1
GRANT ALL ON tagged, desks TO ten; ALTER TABLE tagged ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON tagged USING (desk = 'mine')
> GRANT
> ALTER TABLE
> CREATE POLICY
SET SESSION AUTHORIZATION ten
> SET
SELECT desk FROM tagged WHERE 1 = ANY (tags::int[])
> mine

-- A materialized view cannot be populated with rows that its owner cannot see.
CREATE VIEW ten.between_them AS SELECT desk FROM tagged; CREATE MATERIALIZED VIEW ten.filled AS SELECT * FROM ten.between_them
> CREATE VIEW
> SELECT 1
RESET SESSION AUTHORIZATION
> RESET
REFRESH MATERIALIZED VIEW ten.filled
> ERROR 42501
SET ROLE ten; REFRESH MATERIALIZED VIEW ten.filled; CREATE OR REPLACE VIEW ten.between_them AS SELECT 'none' AS desk; SELECT * FROM ten.filled
> SET
> REFRESH MATERIALIZED VIEW
> CREATE VIEW
> none
RESET ROLE
> RESET

-- Expressions evaluated on written rows cannot read tables, even if they could be planned as joins.
ALTER POLICY own ON tagged WITH CHECK (EXISTS (SELECT FROM desks d WHERE d.desk = tagged.desk)); SET SESSION AUTHORIZATION ten
> ALTER POLICY
> SET
INSERT INTO tagged VALUES ('theirs')
> ERROR 0A000
CREATE TABLE ten.keyed (desk text)
> CREATE TABLE
CREATE UNIQUE INDEX ON ten.keyed (((SELECT max(x.desk) FROM tagged x WHERE x.desk = keyed.desk)))
> ERROR 0A000
RESET SESSION AUTHORIZATION
> RESET

-- A security barrier also applies to UNION ALL.
CREATE VIEW barred WITH (security_barrier) AS SELECT * FROM (VALUES ('a', '1'), ('b', 'secret')) v (who, n) WHERE who || n = 'a' || n UNION ALL SELECT 'c', '2'
> CREATE VIEW
GRANT SELECT ON barred TO ten; SET SESSION AUTHORIZATION ten
> GRANT
> SET
SELECT who FROM barred WHERE n::int = 1 AND who <> ''
> a
RESET SESSION AUTHORIZATION
> RESET

-- At least one administrator must remain.
ALTER ROLE admin NOSUPERUSER
> ERROR 55000
ALTER ROLE admin NOLOGIN
> ERROR 55000
ALTER ROLE admin PASSWORD NULL
> ERROR 55000
CREATE ROLE mute LOGIN SUPERUSER
> CREATE ROLE
ALTER ROLE admin NOSUPERUSER
> ERROR 55000
DROP ROLE mute
> DROP ROLE
ALTER ROLE admin VALID UNTIL '2020-01-01'
> ERROR 55000
DROP ROLE alluvium_analyst
> ERROR 2BP01
