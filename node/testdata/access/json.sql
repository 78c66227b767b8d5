-- Paths of a jsonb column obey the privileges, masks and policies of the column.

CREATE TABLE notes (id int, region text, doc jsonb); CREATE USER jo
> CREATE TABLE
> CREATE ROLE
INSERT INTO notes VALUES (1, 'eu', '{"to": "jo", "pin": "12", "l": [1]}'), (2, 'us', '{"to": "al", "pin": "secret", "l": "secret"}')
> INSERT 0 2
-- system.json_paths does not wait for the server to apply the INSERT, but a query on the table does.
SELECT count(doc->>'pin') FROM notes
> 2
GRANT SELECT (id) ON notes TO jo; SET SESSION AUTHORIZATION jo
> GRANT
> SET
SELECT doc->>'pin' FROM notes
> ERROR 42501
SELECT id FROM notes WHERE doc @> '{"pin": "12"}'
> ERROR 42501
SELECT count(*) FROM system.json_paths
> 0
RESET SESSION AUTHORIZATION; GRANT SELECT ON notes TO jo; SET SESSION AUTHORIZATION jo
> RESET
> GRANT
> SET
SELECT count(*) > 0 FROM system.json_paths
> t

RESET SESSION AUTHORIZATION; CREATE MASK pins ON notes (doc) TO jo AS (doc - 'pin'); SET SESSION AUTHORIZATION jo
> RESET
> CREATE MASK
> SET
SELECT count(doc->>'pin'), count(doc->>'to') FROM notes
> 0|2
SELECT count(*) FROM notes WHERE doc ? 'pin' OR doc @> '{"pin": "12"}' OR doc @? '$.pin'
> 0
SELECT count(*) FROM notes a JOIN notes b ON a.doc->>'pin' = b.doc->>'pin'
> 0
SELECT count(*) FROM system.json_paths
> 0

RESET SESSION AUTHORIZATION; DROP MASK pins ON notes; ALTER TABLE notes ENABLE ROW LEVEL SECURITY
> RESET
> DROP MASK
> ALTER TABLE
CREATE POLICY mine ON notes USING (region = 'eu'); SET SESSION AUTHORIZATION jo
> CREATE POLICY
> SET
SELECT sum((doc->>'pin')::int) FROM notes WHERE (doc->>'pin')::int > 0
> 12
SELECT count(*) FROM notes WHERE id = 2 AND 1 / coalesce((doc->>'absent')::int, 0) > 0
> 0
SELECT e, count(*) FROM notes, jsonb_array_elements(doc->'l') e GROUP BY e
> 1|1
SELECT count(*) FROM system.json_paths
> 0

RESET SESSION AUTHORIZATION; ALTER POLICY mine ON notes USING (doc->>'to' = current_user); SET SESSION AUTHORIZATION jo
> RESET
> ALTER POLICY
> SET
SELECT sum((doc->>'pin')::int) FROM notes WHERE (doc->>'pin')::int > 0
> 12
SELECT e, count(*) FROM notes, jsonb_array_elements(doc->'l') e GROUP BY e
> 1|1
