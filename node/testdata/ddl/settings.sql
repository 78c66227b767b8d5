-- Session defaults, and PostgreSQL functions that are recognized but unsupported.
ALTER ROLE admin SET statement_timeout = '5s';
> ALTER ROLE
ALTER ROLE admin SET search_path = far, public;
> ALTER ROLE
ALTER DATABASE alluvium SET timezone = 'Asia/Tokyo';
> ALTER DATABASE
ALTER ROLE admin SET nonsense = 1;
> ERROR 42704
ALTER ROLE admin SET statement_timeout = 'long';
> ERROR 22023
ALTER ROLE nobody SET timezone = 'UTC';
> ERROR 42704
ALTER DATABASE other SET timezone = 'UTC';
> ERROR 3D000
SELECT coalesce(rolname, 'all'), setdatabase > 0, setconfig FROM pg_db_role_setting LEFT JOIN pg_roles ON oid = setrole ORDER BY 1;
> admin|f|{"search_path=far, public",statement_timeout=5s}
> all|t|{timezone=Asia/Tokyo}
ALTER ROLE admin RESET ALL;
> ALTER ROLE
ALTER DATABASE alluvium RESET timezone;
> ALTER DATABASE
SELECT count(*) FROM pg_db_role_setting;
> 0

SELECT int4range(1, 5);
> ERROR 0A000
SELECT to_tsvector('a b');
> ERROR 0A000
SELECT nosuchfunction(1);
> ERROR 42883
