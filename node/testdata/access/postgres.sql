-- Roles, privileges and policies. The expected results match PostgreSQL 15;
-- scripts/compat/compare-postgres.sh verifies them.

CREATE USER ann
> CREATE ROLE
CREATE USER bob
> CREATE ROLE
CREATE USER cyd NOINHERIT
> CREATE ROLE
CREATE ROLE staff
> CREATE ROLE
CREATE ROLE ann
> ERROR 42710
CREATE ROLE pg_mine
> ERROR 42939
CREATE TABLE t (id int PRIMARY KEY, who text, pay int, note text)
> CREATE TABLE
INSERT INTO t VALUES (1, 'ann', 10, 'a'), (2, 'bob', 20, 'b'), (3, 'cyd', 30, NULL)
> INSERT 0 3

-- Access is denied by default.
SET SESSION AUTHORIZATION ann
> SET
SELECT current_user, session_user
> ann|ann
SELECT count(*) FROM t
> ERROR 42501
SELECT 1 WHERE EXISTS (SELECT FROM t)
> ERROR 42501
WITH x AS (SELECT * FROM t) SELECT * FROM x
> ERROR 42501
INSERT INTO t VALUES (9)
> ERROR 42501
UPDATE t SET pay = 0
> ERROR 42501
DELETE FROM t
> ERROR 42501
TRUNCATE t
> ERROR 42501
EXPLAIN SELECT * FROM t
> ERROR 42501
DROP TABLE t
> ERROR 42501
ALTER TABLE t ADD COLUMN x int
> ERROR 42501
ALTER TABLE t ADD CHECK (1 / (pay - 10) > 0)
> ERROR 42501
ALTER TABLE t RENAME TO u
> ERROR 42501
CREATE INDEX ON t (pay)
> ERROR 42501
COMMENT ON TABLE t IS 'mine'
> ERROR 42501
CREATE TABLE mine (a int)
> ERROR 42501
CREATE VIEW mine AS SELECT 1
> ERROR 42501
CREATE SCHEMA mine
> ERROR 42501
CREATE ROLE mine
> ERROR 42501
GRANT SELECT ON t TO ann
> ERROR 42501
GRANT staff TO ann
> ERROR 42501
ALTER ROLE ann SUPERUSER
> ERROR 42501
ALTER ROLE bob PASSWORD 'x'
> ERROR 42501
ALTER ROLE ann PASSWORD 'her own'
> ALTER ROLE
DROP ROLE bob
> ERROR 42501
SET ROLE staff
> ERROR 42501
CREATE POLICY p ON t USING (true)
> ERROR 42501
ALTER TABLE t ENABLE ROW LEVEL SECURITY
> ERROR 42501
CREATE TEMP TABLE scratch (a int)
> CREATE TABLE
INSERT INTO scratch VALUES (1)
> INSERT 0 1
CREATE TEMP VIEW peek AS SELECT * FROM t
> CREATE VIEW
SELECT * FROM peek
> ERROR 42501
DROP VIEW peek
> DROP VIEW
DROP TABLE scratch
> DROP TABLE

-- Tables and columns.
RESET SESSION AUTHORIZATION
> RESET
GRANT SELECT (id, who), UPDATE (note), INSERT (id, who) ON t TO ann
> GRANT
GRANT SELECT (nope) ON t TO ann
> ERROR 42703
GRANT DELETE (id) ON t TO ann
> ERROR 0LP01
GRANT USAGE ON t TO ann
> ERROR 0LP01
GRANT SELECT ON t TO nobody
> ERROR 42704
GRANT SELECT ON nothing TO ann
> ERROR 42P01
GRANT SELECT ON t TO PUBLIC WITH GRANT OPTION
> ERROR 0LP01
SELECT has_table_privilege('ann', 't', 'select'), has_any_column_privilege('ann', 't', 'select'), has_column_privilege('ann', 't', 'who', 'select'), has_column_privilege('ann', 't', 'pay', 'select, update')
> f|t|t|f
SELECT attname, attacl FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0 ORDER BY attnum
> id|{ann=ar/admin}
> who|{ann=ar/admin}
> pay|NULL
> note|{ann=w/admin}
SET SESSION AUTHORIZATION ann
> SET
SELECT id, who FROM t ORDER BY id
> 1|ann
> 2|bob
> 3|cyd
SELECT count(*) FROM t
> 3
SELECT * FROM t
> ERROR 42501
SELECT t FROM t
> ERROR 42501
SELECT id FROM t WHERE pay > 10
> ERROR 42501
SELECT id FROM t ORDER BY pay
> ERROR 42501
SELECT max(pay) FROM t
> ERROR 42501
SELECT ctid FROM t
> ERROR 42501
SELECT a.id FROM t a JOIN t b USING (id) ORDER BY 1
> 1
> 2
> 3
SELECT a.id FROM t a JOIN t b USING (pay)
> ERROR 42501
SELECT a.id FROM t a NATURAL JOIN t b
> ERROR 42501
SELECT id FROM t WHERE id IN (SELECT pay FROM t)
> ERROR 42501
SELECT c FROM t AS x (a, b, c)
> ERROR 42501
UPDATE t SET note = 'n' WHERE id = 1
> UPDATE 1
UPDATE t SET note = 'n' WHERE pay = 10
> ERROR 42501
UPDATE t SET note = pay::text
> ERROR 42501
UPDATE t SET pay = 11
> ERROR 42501
UPDATE t SET note = 'm' WHERE id = 1 RETURNING who
> ann
UPDATE t SET note = 'm' WHERE id = 1 RETURNING pay
> ERROR 42501
UPDATE t SET note = 'm' WHERE id = 1 RETURNING *
> ERROR 42501
INSERT INTO t (id, who) VALUES (4, 'dee')
> INSERT 0 1
INSERT INTO t (id, pay) VALUES (5, 50)
> ERROR 42501
INSERT INTO t (id) VALUES (1)
> ERROR 23505
INSERT INTO t (id) VALUES (1) ON CONFLICT DO NOTHING
> INSERT 0 0
INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET note = 'o'
> INSERT 0 1
INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET pay = 0
> ERROR 42501
INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET note = t.pay::text
> ERROR 42501
DELETE FROM t WHERE id = 4
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
SELECT * FROM t ORDER BY id
> 1|ann|10|o
> 2|bob|20|b
> 3|cyd|30|NULL
> 4|dee|NULL|NULL
REVOKE ALL ON t FROM ann
> REVOKE
GRANT DELETE, UPDATE ON t TO ann
> GRANT
SET SESSION AUTHORIZATION ann
> SET
SELECT id FROM t
> ERROR 42501
DELETE FROM t WHERE id = 4
> ERROR 42501
DELETE FROM t WHERE false
> DELETE 0
UPDATE t SET note = 'all'
> UPDATE 4
MERGE INTO t USING (SELECT 1 AS k) s ON t.id = s.k WHEN MATCHED THEN DELETE
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
REVOKE DELETE, UPDATE ON t FROM ann
> REVOKE
DELETE FROM t WHERE id = 4
> DELETE 1

-- Role membership.
GRANT SELECT ON t TO staff
> GRANT
GRANT staff TO bob, cyd
> GRANT ROLE
GRANT bob TO staff
> ERROR 0LP01
GRANT staff TO staff
> ERROR 0LP01
SELECT pg_has_role('bob', 'staff', 'usage'), pg_has_role('cyd', 'staff', 'usage'), pg_has_role('cyd', 'staff', 'member'), pg_has_role('ann', 'staff', 'member')
> t|f|t|f
SELECT relacl FROM pg_class WHERE relname = 't'
> {admin=arwdDxt/admin,staff=r/admin}
SELECT roleid::regrole, member::regrole, admin_option FROM pg_auth_members WHERE roleid = 'staff'::regrole ORDER BY member::regrole::text
> staff|bob|f
> staff|cyd|f
DROP ROLE staff
> ERROR 2BP01
SET SESSION AUTHORIZATION bob
> SET
SELECT count(*) FROM t
> 3
GRANT staff TO ann
> ERROR 42501
SET SESSION AUTHORIZATION cyd
> SET
SELECT count(*) FROM t
> ERROR 42501
SET ROLE staff
> SET
SELECT current_user, session_user, count(*) FROM t
> staff|cyd|3
PREPARE rows AS SELECT count(*) FROM t
> PREPARE
EXECUTE rows
> 3
RESET ROLE
> RESET
EXECUTE rows
> ERROR 42501
SELECT count(*) FROM t
> ERROR 42501
BEGIN
> BEGIN
SET LOCAL ROLE staff
> SET
SELECT count(*) FROM t
> 3
COMMIT
> COMMIT
SELECT current_user
> cyd
SELECT set_config('role', 'admin', false)
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
GRANT staff TO bob WITH ADMIN OPTION
> GRANT ROLE
SET SESSION AUTHORIZATION bob
> SET
GRANT staff TO ann
> GRANT ROLE
SET SESSION AUTHORIZATION ann
> SET
SELECT count(*) FROM t
> 3
RESET SESSION AUTHORIZATION
> RESET
REVOKE staff FROM ann
> REVOKE ROLE
REVOKE ADMIN OPTION FOR staff FROM bob
> REVOKE ROLE
SET SESSION AUTHORIZATION bob
> SET
GRANT staff TO ann
> ERROR 42501
SELECT count(*) FROM t
> 3

-- Grant options.
RESET SESSION AUTHORIZATION
> RESET
GRANT INSERT ON t TO ann WITH GRANT OPTION
> GRANT
SET SESSION AUTHORIZATION ann
> SET
GRANT INSERT ON t TO bob WITH GRANT OPTION
> GRANT
GRANT DELETE ON t TO bob
> GRANT
SET SESSION AUTHORIZATION bob
> SET
GRANT INSERT ON t TO cyd
> GRANT
RESET SESSION AUTHORIZATION
> RESET
SELECT relacl FROM pg_class WHERE relname = 't'
> {admin=arwdDxt/admin,staff=r/admin,ann=a*/admin,bob=a*/ann,cyd=a/bob}
SELECT has_table_privilege('cyd', 't', 'insert'), has_table_privilege('cyd', 't', 'insert with grant option'), has_table_privilege('bob', 't', 'insert with grant option'), has_table_privilege('bob', 't', 'delete')
> t|f|t|f
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges WHERE table_name = 't' AND grantee <> 'admin' ORDER BY 2, 3
> admin|ann|INSERT|YES
> ann|bob|INSERT|YES
> bob|cyd|INSERT|NO
> admin|staff|SELECT|NO
REVOKE INSERT ON t FROM cyd
> REVOKE
SELECT has_table_privilege('cyd', 't', 'insert')
> t
REVOKE INSERT ON t FROM ann
> ERROR 2BP01
REVOKE GRANT OPTION FOR INSERT ON t FROM ann CASCADE
> REVOKE
SELECT relacl FROM pg_class WHERE relname = 't'
> {admin=arwdDxt/admin,staff=r/admin,ann=a/admin}
REVOKE INSERT ON t FROM ann
> REVOKE

-- Grants are transactional.
BEGIN
> BEGIN
CREATE ROLE brief
> CREATE ROLE
GRANT SELECT ON t TO brief, ann
> GRANT
SELECT has_table_privilege('brief', 't', 'select')
> t
ROLLBACK
> ROLLBACK
SELECT has_table_privilege('ann', 't', 'select'), (SELECT count(*) FROM pg_roles WHERE rolname = 'brief')
> f|0

-- Schemas, owners, views, sequences and functions.
CREATE SCHEMA s
> CREATE SCHEMA
CREATE TABLE s.hidden (a int)
> CREATE TABLE
GRANT SELECT ON ALL TABLES IN SCHEMA s TO ann
> GRANT
CREATE SCHEMA hers AUTHORIZATION ann
> CREATE SCHEMA
CREATE VIEW names AS SELECT who FROM t
> CREATE VIEW
GRANT SELECT ON names TO ann
> GRANT
CREATE SEQUENCE numbers
> CREATE SEQUENCE
CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT sum(pay) FROM t'
> CREATE FUNCTION
CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'
> CREATE FUNCTION
SET SESSION AUTHORIZATION ann
> SET
SELECT * FROM s.hidden
> ERROR 42501
SELECT count(*) FROM names
> 3
SELECT total()
> ERROR 42501
SELECT one()
> 1
SELECT nextval('numbers')
> ERROR 42501
CREATE TABLE s.mine (a int)
> ERROR 42501
CREATE TABLE hers.own (a serial, b int)
> CREATE TABLE
INSERT INTO hers.own (b) VALUES (7)
> INSERT 0 1
ALTER TABLE hers.own ADD COLUMN c int DEFAULT 3
> ALTER TABLE
SELECT * FROM hers.own
> 1|7|3
CREATE VIEW hers.through AS SELECT * FROM t
> CREATE VIEW
SELECT * FROM hers.through
> ERROR 42501
CREATE TABLE hers.copy AS SELECT * FROM t
> ERROR 42501
CREATE MATERIALIZED VIEW hers.kept AS SELECT * FROM t
> ERROR 42501
CREATE TABLE hers.refers (id int REFERENCES t)
> ERROR 42501
CREATE OR REPLACE VIEW names AS SELECT who FROM t
> ERROR 42501
ALTER TABLE hers.own SET SCHEMA s
> ERROR 42501
ALTER TABLE hers.own OWNER TO bob
> ERROR 42501
GRANT SELECT ON hers.own, hers.through TO bob
> GRANT
REVOKE SELECT ON hers.own FROM ann
> REVOKE
SELECT * FROM hers.own
> ERROR 42501
GRANT SELECT ON hers.own TO ann
> GRANT
SELECT count(*) FROM hers.own
> 1
BEGIN
> BEGIN
CREATE TABLE hers.inside (a int)
> CREATE TABLE
CREATE VIEW hers.of_inside AS SELECT * FROM hers.inside
> CREATE VIEW
GRANT SELECT ON hers.inside, hers.of_inside TO bob
> GRANT
INSERT INTO hers.inside VALUES (1)
> INSERT 0 1
COMMIT
> COMMIT
SET SESSION AUTHORIZATION bob
> SET
SELECT * FROM hers.own
> ERROR 42501
SET SESSION AUTHORIZATION ann
> SET
GRANT USAGE ON SCHEMA hers TO bob
> GRANT
SET SESSION AUTHORIZATION bob
> SET
SELECT * FROM hers.own
> 1|7|3
SELECT * FROM hers.of_inside
> 1
SELECT * FROM hers.through
> ERROR 42501
DROP TABLE hers.own
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
SELECT tableowner FROM pg_tables WHERE tablename = 'own'
> ann
SELECT nspowner::regrole, nspacl FROM pg_namespace WHERE nspname = 'hers'
> ann|{ann=UC/ann,bob=U/ann}
GRANT USAGE ON SCHEMA s TO ann
> GRANT
GRANT USAGE ON SEQUENCE numbers TO ann
> GRANT
REVOKE EXECUTE ON FUNCTION one() FROM PUBLIC
> REVOKE
SET SESSION AUTHORIZATION ann
> SET
SELECT count(*) FROM s.hidden
> 0
SELECT nextval('numbers')
> 1
SELECT setval('numbers', 50)
> ERROR 42501
SELECT one()
> ERROR 42501
SELECT has_schema_privilege('s', 'usage'), has_schema_privilege('s', 'create'), has_sequence_privilege('numbers', 'usage'), has_function_privilege('ann', (SELECT oid FROM pg_proc WHERE proname = 'one'), 'execute')
> t|f|t|f

-- Default privileges.
RESET SESSION AUTHORIZATION
> RESET
ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT ON TABLES TO bob
> ALTER DEFAULT PRIVILEGES
ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO cyd
> ALTER DEFAULT PRIVILEGES
ALTER DEFAULT PRIVILEGES FOR ROLE ann GRANT SELECT ON TABLES TO cyd
> ALTER DEFAULT PRIVILEGES
CREATE TABLE s.later (a int)
> CREATE TABLE
CREATE TABLE elsewhere (a int)
> CREATE TABLE
SET SESSION AUTHORIZATION ann
> SET
CREATE TABLE hers.later (a int)
> CREATE TABLE
ALTER DEFAULT PRIVILEGES FOR ROLE bob GRANT SELECT ON TABLES TO ann
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
SELECT has_table_privilege('bob', 's.later', 'select'), has_table_privilege('bob', 's.hidden', 'select'), has_table_privilege('bob', 'elsewhere', 'select'), has_table_privilege('cyd', 'elsewhere', 'insert'), has_table_privilege('cyd', 's.later', 'insert'), has_table_privilege('cyd', 'hers.later', 'select'), has_table_privilege('cyd', 'hers.later', 'insert')
> t|f|f|t|t|t|f
ALTER DEFAULT PRIVILEGES REVOKE INSERT ON TABLES FROM cyd
> ALTER DEFAULT PRIVILEGES
ALTER DEFAULT PRIVILEGES IN SCHEMA s REVOKE SELECT ON TABLES FROM bob
> ALTER DEFAULT PRIVILEGES
SELECT defaclrole::regrole, defaclobjtype FROM pg_default_acl
> ann|r

-- Policies.
GRANT SELECT, INSERT, UPDATE, DELETE ON t TO ann, bob
> GRANT
CREATE POLICY own ON t USING (who = current_user)
> CREATE POLICY
CREATE POLICY own ON t USING (true)
> ERROR 42710
CREATE POLICY bad ON t USING (nope = 1)
> ERROR 42703
CREATE POLICY bad ON t USING (pay)
> ERROR 42804
CREATE POLICY bad ON t USING (sum(pay) > 1)
> ERROR 42803
CREATE POLICY bad ON t FOR INSERT USING (true)
> ERROR 42601
CREATE POLICY bad ON t FOR SELECT WITH CHECK (true)
> ERROR 42601
CREATE POLICY bad ON t TO nobody USING (true)
> ERROR 42704
SET SESSION AUTHORIZATION ann
> SET
SELECT count(*), row_security_active('t') FROM t
> 3|f
RESET SESSION AUTHORIZATION
> RESET
ALTER TABLE t ENABLE ROW LEVEL SECURITY
> ALTER TABLE
SELECT count(*) FROM t
> 3
SET SESSION AUTHORIZATION ann
> SET
SELECT id, row_security_active('t') FROM t
> 1|t
SELECT total()
> 10
SELECT id FROM t WHERE 1 / (pay - 20) = 0
> 1
SELECT count(*) FROM t WHERE pay = 20 AND who::int = 1
> 0
SELECT x.k, t.id FROM (VALUES (1), (2)) x (k) LEFT JOIN t ON t.id = x.k ORDER BY 1
> 1|1
> 2|NULL
UPDATE t SET note = 'mine'
> UPDATE 1
UPDATE t SET who = 'bob'
> ERROR 42501
UPDATE t SET who = NULL
> ERROR 42501
INSERT INTO t VALUES (5, 'bob')
> ERROR 42501
INSERT INTO t VALUES (5, 'ann', 50)
> INSERT 0 1
INSERT INTO t VALUES (2, 'ann')
> ERROR 23505
DELETE FROM t WHERE id = 2
> DELETE 0
WITH t AS (SELECT 2 AS id) DELETE FROM t WHERE id = 2
> DELETE 0
DELETE FROM t WHERE id = 5 RETURNING pay
> 50
SET row_security = off
> SET
SELECT id FROM t
> ERROR 42501
RESET row_security
> RESET
RESET SESSION AUTHORIZATION
> RESET
SELECT id, who, note FROM t ORDER BY id
> 1|ann|mine
> 2|bob|all
> 3|cyd|all
CREATE POLICY rich ON t FOR SELECT TO staff USING (pay >= 30)
> CREATE POLICY
CREATE POLICY not_three ON t AS RESTRICTIVE TO cyd, ann USING (id <> 3 AND t.id <> 1)
> CREATE POLICY
SET SESSION AUTHORIZATION bob
> SET
SELECT id FROM t ORDER BY id
> 2
> 3
UPDATE t SET note = 'his'
> UPDATE 1
SET SESSION AUTHORIZATION ann
> SET
SELECT count(*) FROM t
> 0
RESET SESSION AUTHORIZATION
> RESET
ALTER POLICY not_three ON t USING (id <> 3)
> ALTER POLICY
ALTER POLICY rich ON t TO ann
> ALTER POLICY
ALTER POLICY rich ON t RENAME TO richer
> ALTER POLICY
ALTER TABLE t RENAME COLUMN who TO person
> ALTER TABLE
ALTER TABLE t DROP COLUMN pay
> ERROR 2BP01
SELECT policyname, permissive, cmd, roles FROM pg_policies WHERE tablename = 't' AND policyname <> 'not_three' ORDER BY 1
> own|PERMISSIVE|ALL|{public}
> richer|PERMISSIVE|SELECT|{ann}
SET SESSION AUTHORIZATION ann
> SET
SELECT id FROM t
> 1
SET SESSION AUTHORIZATION bob
> SET
SELECT id, person FROM t
> 2|bob
RESET SESSION AUTHORIZATION
> RESET
DROP POLICY own ON t
> DROP POLICY
DROP POLICY own ON t
> ERROR 42704
DROP POLICY IF EXISTS own ON t
> DROP POLICY
SET SESSION AUTHORIZATION bob
> SET
SELECT count(*) FROM t
> 0
INSERT INTO t VALUES (6, 'bob')
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
ALTER ROLE bob BYPASSRLS
> ALTER ROLE
SET SESSION AUTHORIZATION bob
> SET
SELECT count(*) FROM t
> 3
RESET SESSION AUTHORIZATION
> RESET
ALTER ROLE bob NOBYPASSRLS
> ALTER ROLE
CREATE TABLE shares (person text, id int)
> CREATE TABLE
INSERT INTO shares VALUES ('bob', 1), ('bob', 3), ('ann', 2)
> INSERT 0 3
CREATE POLICY shared ON t FOR SELECT TO bob USING (EXISTS (SELECT FROM shares WHERE shares.id = t.id AND shares.person = current_user))
> CREATE POLICY
DROP TABLE shares
> ERROR 2BP01
SET SESSION AUTHORIZATION bob
> SET
SELECT id FROM t
> ERROR 42501
RESET SESSION AUTHORIZATION
> RESET
GRANT SELECT ON shares TO bob
> GRANT
SET SESSION AUTHORIZATION bob
> SET
SELECT id FROM t ORDER BY id
> 1
> 3
SELECT id FROM t WHERE 1 / (pay - 20) = 0 ORDER BY id
> 1
> 3
RESET SESSION AUTHORIZATION
> RESET
ALTER TABLE shares ENABLE ROW LEVEL SECURITY
> ALTER TABLE
CREATE POLICY circle ON shares USING (id IN (SELECT id FROM t))
> CREATE POLICY
SET SESSION AUTHORIZATION bob
> SET
SELECT id FROM t
> ERROR 42P17
SET SESSION AUTHORIZATION ann
> SET
ALTER TABLE hers.own ENABLE ROW LEVEL SECURITY
> ALTER TABLE
SELECT count(*) FROM hers.own
> 1
ALTER TABLE hers.own FORCE ROW LEVEL SECURITY
> ALTER TABLE
SELECT count(*) FROM hers.own
> 0

-- Dropping roles.
RESET SESSION AUTHORIZATION
> RESET
DROP ROLE ann
> ERROR 2BP01
DROP ROLE admin
> ERROR 55006
REASSIGN OWNED BY ann TO bob
> REASSIGN OWNED
SELECT tableowner FROM pg_tables WHERE tablename = 'own'
> bob
DROP ROLE ann
> ERROR 2BP01
DROP OWNED BY ann
> DROP OWNED
DROP ROLE ann
> DROP ROLE
DROP OWNED BY bob CASCADE
> DROP OWNED
DROP ROLE bob
> DROP ROLE
SELECT count(*) FROM pg_tables WHERE schemaname = 'hers'
> 0
DROP ROLE IF EXISTS bob
> DROP ROLE
CREATE USER ann
> CREATE ROLE
SELECT has_table_privilege('ann', 't', 'select'), pg_has_role('ann', 'staff', 'member')
> f|f

-- Options of views.
RESET SESSION AUTHORIZATION
> RESET
CREATE USER viewer; CREATE TABLE behind (who text, n text); INSERT INTO behind VALUES ('viewer', '1'), ('other', 'secret')
> CREATE ROLE
> CREATE TABLE
> INSERT 0 2
CREATE VIEW invoked WITH (security_invoker) AS SELECT * FROM behind; CREATE VIEW around AS SELECT * FROM invoked
> CREATE VIEW
> CREATE VIEW
CREATE VIEW barred WITH (security_barrier = on) AS SELECT * FROM behind WHERE who || n = current_user || n
> CREATE VIEW
CREATE VIEW odd WITH (security_barier) AS SELECT 1
> ERROR 22023
CREATE VIEW odd WITH (security_invoker = 3) AS SELECT 1
> ERROR 22023
SELECT reloptions FROM pg_class WHERE relname = 'invoked'
> {security_invoker=true}
GRANT SELECT ON invoked, around, barred TO viewer; SET SESSION AUTHORIZATION viewer
> GRANT
> SET
SELECT * FROM invoked
> ERROR 42501
SELECT * FROM around
> ERROR 42501
SELECT who FROM barred WHERE n::int = 1
> viewer
RESET SESSION AUTHORIZATION
> RESET

-- SET LOCAL ROLE lasts until the end of the Query message, and row locks require the UPDATE
-- privilege.
CREATE TABLE lockable (id int); INSERT INTO lockable VALUES (1); GRANT SELECT ON lockable TO viewer
> CREATE TABLE
> INSERT 0 1
> GRANT
SET LOCAL ROLE viewer; SELECT * FROM lockable FOR SHARE
> ERROR 42501
GRANT UPDATE ON lockable TO viewer; SET LOCAL ROLE viewer; SELECT * FROM lockable FOR UPDATE
> GRANT
> SET
> 1
