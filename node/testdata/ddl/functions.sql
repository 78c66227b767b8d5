-- Function parameters can have names and default values.
CREATE FUNCTION scaled(x int, times int DEFAULT 2 + 1, plus int = 0) RETURNS int LANGUAGE sql AS 'SELECT x * times + plus';
> CREATE FUNCTION
SELECT scaled(5), scaled(5, 2), scaled(5, plus => 1), scaled(times => 4, x => 1), scaled(1, 2, 3);
> 15|10|16|4|5
CREATE FUNCTION upto(n int DEFAULT 2) RETURNS SETOF bigint LANGUAGE sql AS 'SELECT g FROM generate_series(1, n::bigint) g';
> CREATE FUNCTION
SELECT count(*) FROM upto() UNION ALL SELECT count(*) FROM upto(5) ORDER BY 1;
> 2
> 5
SELECT pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid), pronargs, pronargdefaults, pg_get_expr(proargdefaults, 0) FROM pg_proc WHERE proname = 'scaled';
> x integer, times integer DEFAULT 2 + 1, plus integer DEFAULT 0|x integer, times integer, plus integer|3|2|2 + 1, 0
SELECT 'scaled'::regproc, 'public.upto'::regproc, 'scaled(int, integer,int4)'::regprocedure::oid = 'scaled'::regproc::oid;
> scaled|upto|t
SELECT 'scaled(text)'::regprocedure;
> ERROR 42883
SELECT scaled();
> ERROR 42883
SELECT scaled(1, x => 2);
> ERROR 42883
SELECT scaled(x => 2, 1);
> ERROR 42601
CREATE FUNCTION wrong(a int DEFAULT 1, b int) RETURNS int LANGUAGE sql AS 'SELECT 1';
> ERROR 42P13
CREATE FUNCTION wrong(a int DEFAULT nosuch(1)) RETURNS int LANGUAGE sql AS 'SELECT 1';
> ERROR 42883
DROP FUNCTION scaled(int, int, int);
> DROP FUNCTION
DROP FUNCTION upto;
> DROP FUNCTION
CREATE FUNCTION doubled(a int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT a + a';
> CREATE FUNCTION
SELECT doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(doubled(x)))))))))))))))))))) FROM generate_series(0, 0) x;
> ERROR 54001
DROP FUNCTION doubled;
> DROP FUNCTION
