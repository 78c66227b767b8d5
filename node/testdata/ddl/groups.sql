-- GROUP BY a primary key allows selecting the table's other columns.
CREATE TABLE author (id int PRIMARY KEY, name text, city text)
> CREATE TABLE
CREATE TABLE book (id int PRIMARY KEY, author int, price int)
> CREATE TABLE
INSERT INTO author VALUES (1, 'ann', 'rome'), (2, 'bob', 'oslo')
> INSERT 0 2
INSERT INTO book VALUES (1, 1, 10), (2, 1, 5), (3, 7, 1)
> INSERT 0 3
SELECT a.name, upper(a.city), count(b.id), sum(b.price) FROM author a LEFT JOIN book b ON b.author = a.id GROUP BY a.id ORDER BY a.name
> ann|ROME|2|15
> bob|OSLO|0|NULL
SELECT a.name, (SELECT max(price) FROM book WHERE author = a.id AND a.city <> '') FROM author a GROUP BY a.id HAVING a.city <> 'oslo'
> ann|10
SELECT a.name FROM author a JOIN book b ON b.author = a.id GROUP BY b.id
> ERROR 42803
SELECT name, count(*) FROM author GROUP BY GROUPING SETS ((id), ())
> ERROR 42803
SELECT id, count(*) FROM author GROUP BY name
> ERROR 42803
DROP TABLE author, book
> DROP TABLE
SELECT a FROM json_to_recordset('[{"a":1}]') AS x(a int)
> 1
