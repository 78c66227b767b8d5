-- In WHEN NOT MATCHED, unqualified names refer to the source. dbt relies on this.
CREATE TABLE stock (id bigint, n int);
> CREATE TABLE
INSERT INTO stock VALUES (1, 10), (2, 20);
> INSERT 0 2
MERGE INTO stock AS t USING (SELECT * FROM (VALUES (2::bigint, 5), (3, 30), (4, 0)) v (id, n)) AS s ON s.id = t.id
WHEN MATCHED THEN UPDATE SET n = t.n + s.n
WHEN NOT MATCHED AND n > 0 THEN INSERT (id, n) VALUES ("id", n + (SELECT max(id)::int - 4 FROM (VALUES (4)) x (id)));
> MERGE 2
SELECT * FROM stock ORDER BY id;
> 1|10
> 2|25
> 3|30
ANALYZE stock;
> ANALYZE
VACUUM (ANALYZE) stock;
> VACUUM
VACUUM nosuch;
> ERROR 42P01
DROP TABLE stock;
> DROP TABLE
