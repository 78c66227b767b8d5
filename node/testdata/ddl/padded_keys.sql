-- Trailing spaces never distinguish the character keys of a temporal table.
CREATE TABLE padded (k bpchar PRIMARY KEY) WITH SYSTEM VERSIONING
> ERROR 0A000
CREATE TABLE padded (k char(3) PRIMARY KEY, v bpchar) WITH SYSTEM VERSIONING
> CREATE TABLE
INSERT INTO padded VALUES ('a')
> INSERT 0 1
INSERT INTO padded VALUES ('a ') ON CONFLICT DO NOTHING
> INSERT 0 0
DROP TABLE padded
> DROP TABLE
