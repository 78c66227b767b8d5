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
-- Nor do they distinguish groups, if an expression combines different lengths.
CREATE TABLE padded (a char(2), b char(4))
> CREATE TABLE
INSERT INTO padded VALUES ('a', NULL), (NULL, 'a')
> INSERT 0 2
SELECT count(DISTINCT coalesce(a, b)) * count(DISTINCT coalesce(a, 'a')) * count(DISTINCT greatest(a, b)) FROM padded
> 1
SELECT concat(CASE WHEN a = 'a' THEN a END, '.') FROM padded WHERE b IS NULL
> a .
SELECT count(DISTINCT x) FROM (VALUES ('a'::char(2)), ('a'::char(3))) v (x)
> 1
DROP TABLE padded
> DROP TABLE
