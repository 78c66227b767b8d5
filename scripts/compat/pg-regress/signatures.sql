-- Prints query/fn/builtins/data/signatures.txt. Run it on PostgreSQL 15 with psql -XAtf.
WITH callable(name, args, variadic_type) AS (
    SELECT proname, proargtypes::oid[], provariadic
    FROM pg_proc
    WHERE pronamespace IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
      AND NOT 'internal'::regtype = ANY (proargtypes)
    UNION ALL
    SELECT oprname, array_remove(ARRAY[oprleft, oprright], 0), 0 FROM pg_operator
), signatures AS (
    SELECT DISTINCT name, '(' || coalesce((
        SELECT string_agg(CASE
            WHEN typname = 'anyelement' AND name ~ '_populate_record' THEN 'record' -- checked at run time
            WHEN typname = 'anycompatible' THEN 'anyelement'
            ELSE replace(typname, 'anycompatible', 'any')
        END, ',' ORDER BY n)
        FROM unnest(args) WITH ORDINALITY AS a(type, n)
        JOIN pg_type t ON t.oid = CASE WHEN variadic_type <> 0 AND n = cardinality(args) THEN variadic_type ELSE a.type END
    ), '') || CASE WHEN variadic_type <> 0 THEN '...' ELSE '' END || ')' AS signature
    FROM callable
)
SELECT name || ' ' || string_agg(signature, ' ' ORDER BY signature) FROM signatures GROUP BY name ORDER BY name;
