-- A removed key that overflows the referencing type does not hide the other keys.
CREATE TABLE fk_parent (id numeric PRIMARY KEY)
> CREATE TABLE
CREATE TABLE fk_child (id int REFERENCES fk_parent)
> CREATE TABLE
INSERT INTO fk_parent VALUES (1.0), (1.2), (2), (3000000000), ('NaN')
> INSERT 0 5
INSERT INTO fk_child VALUES (1)
> INSERT 0 1
DELETE FROM fk_parent
> ERROR 23503
DROP TABLE fk_child
> DROP TABLE

-- Actions ignore keys that match only after rounding, and new keys that no row receives.
CREATE TABLE fk_child (id int REFERENCES fk_parent ON DELETE CASCADE ON UPDATE CASCADE)
> CREATE TABLE
INSERT INTO fk_child VALUES (1)
> INSERT 0 1
DELETE FROM fk_parent WHERE id = 1.2
> DELETE 1
UPDATE fk_parent SET id = id * 2000000000 WHERE id < 3
> UPDATE 2
SELECT id FROM fk_child
> 2000000000
DELETE FROM fk_parent
> DELETE 4
SELECT count(*) FROM fk_child
> 0
DROP TABLE fk_child, fk_parent
> DROP TABLE

-- Referenced strings are not truncated.
CREATE TABLE fk_parent (id text PRIMARY KEY)
> CREATE TABLE
CREATE TABLE fk_child (id varchar(2) REFERENCES fk_parent ON DELETE CASCADE ON UPDATE CASCADE)
> CREATE TABLE
INSERT INTO fk_parent VALUES ('ab'), ('abc'), ('xy')
> INSERT 0 3
INSERT INTO fk_child VALUES ('ab')
> INSERT 0 1
DELETE FROM fk_parent WHERE id = 'abc'
> DELETE 1
UPDATE fk_parent SET id = 'xyz' WHERE id = 'ab'
> ERROR 22001
SELECT id FROM fk_child
> ab
DROP TABLE fk_child, fk_parent
> DROP TABLE

-- New references must match exactly, except for the padding of char(n).
CREATE TABLE fk_parent (n int UNIQUE, v varchar(2) UNIQUE, c char(3) UNIQUE)
> CREATE TABLE
CREATE TABLE fk_child (n numeric REFERENCES fk_parent (n), v text REFERENCES fk_parent (v), c text REFERENCES fk_parent (c))
> CREATE TABLE
INSERT INTO fk_parent VALUES (1, 'ab', 'ab')
> INSERT 0 1
INSERT INTO fk_child VALUES (1.00, 'ab', 'ab'), (NULL, NULL, 'ab ')
> INSERT 0 2
INSERT INTO fk_child (n) VALUES (1.2)
> ERROR 23503
INSERT INTO fk_child (n) VALUES (3000000000)
> ERROR 23503
INSERT INTO fk_child (v) VALUES ('abc')
> ERROR 23503
INSERT INTO fk_child (c) VALUES ('ab d')
> ERROR 23503
DROP TABLE fk_child, fk_parent
> DROP TABLE
