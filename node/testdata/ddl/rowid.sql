CREATE TABLE placed (a int, b text)
> CREATE TABLE
INSERT INTO placed VALUES (1, 'x'), (2, 'y'), (3, 'z')
> INSERT 0 3
SELECT a, ctid FROM placed ORDER BY ctid DESC
> 3|(0,3)
> 2|(0,2)
> 1|(0,1)
UPDATE placed SET b = 'w' WHERE ctid = '(0,2)' RETURNING a
> 2
SELECT a, b FROM placed p WHERE p.ctid > '(0,1)' ORDER BY ctid LIMIT 1
> 3|z
DELETE FROM placed WHERE ctid = ANY (ARRAY(SELECT ctid FROM placed WHERE a < 3))
> DELETE 2
SELECT a, b, pg_typeof(ctid) FROM placed WHERE ctid = '(0,3)' OR ctid = '(0,1)'
> 3|z|tid
BEGIN
> BEGIN
INSERT INTO placed VALUES (4, 'v')
> INSERT 0 1
SELECT count(DISTINCT ctid) FROM placed
> 2
UPDATE placed SET b = 'u' WHERE ctid = (SELECT ctid FROM placed WHERE a = 4)
> UPDATE 1
SELECT a, b FROM placed ORDER BY a
> 3|z
> 4|u
ROLLBACK
> ROLLBACK
SELECT a FROM placed WHERE ctid = 'here'
> ERROR 22P02
CREATE TEMP TABLE brief AS SELECT * FROM placed
> SELECT 1
UPDATE brief SET b = 't' WHERE ctid = (SELECT max(ctid) FROM brief)
> UPDATE 1
SELECT ctid, b FROM brief
> (0,1)|t
SELECT ctid FROM pg_class
> ERROR 42703
DROP TABLE placed
> DROP TABLE
