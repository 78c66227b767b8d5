package sqlcompare

import "math/rand/v2"

// These generators cover the operators and expressions that need the broker's help to run on servers.

// anyRows generates a relation with at least the columns k, v and s, which may be empty.
func anyRows(r *rand.Rand) string {
	return oneOf(r, "ta", "tb", "tc", "td", "(SELECT * FROM tb WHERE k > 9)", "(SELECT k, max(v) v, min(s) s FROM tc GROUP BY k)",
		"(SELECT * FROM ta UNION ALL SELECT * FROM td)")
}

// scatterQuery generates a join or a set operation of a table with rows that only the broker can compute.
func scatterQuery(r *rand.Rand) *Syntax {
	const with = `WITH RECURSIVE c AS MATERIALIZED (SELECT k, v, s FROM tc),
		r AS (SELECT k, count(*)::int v, min(s) s FROM c GROUP BY k UNION SELECT r.k + 1, td.v, r.s FROM r JOIN td ON td.k = r.k) `
	onBroker := oneOf(r, "r", "r", "(SELECT oid::int % 5 k, length(nspname) % 5 v, left(nspname, 1) s FROM pg_namespace WHERE oid < 3000)",
		"(SELECT k, v, s FROM c WHERE pg_get_userbyid(k) <> '')", "(SELECT k, v, s FROM tb WHERE v <= (SELECT count(*) FROM td WHERE td.k < tb.k LIMIT 1))",
		"(SELECT 1 k, NULL::int v, current_setting('server_encoding') s)", "(SELECT * FROM r WHERE k > 99)")
	sides := []string{oneOf(r, anyRows(r), anyRows(r), "c"), onBroker}
	r.Shuffle(2, func(i, k int) { sides[i], sides[k] = sides[k], sides[i] })
	a, b, on := sides[0]+" a", sides[1]+" b", oneOf(r, "a.k = b.k", "a.s = b.s AND a.v <> b.v", "a.k < b.v", "a.k + b.k = 3")
	join := seq(" FROM ", a, oneOf(r, "", " LEFT", " RIGHT", " FULL"), " JOIN ", b, " ON ", on)
	set := seq("SELECT k, s FROM ", a, oneOf(r, " UNION", " UNION ALL", " INTERSECT ALL", " EXCEPT"), " SELECT k, s FROM ", b)
	return seq(with, oneOf(r, seq("SELECT a.k, a.s, b.v", join), seq("SELECT b.k, count(*), sum(a.v)", join, " GROUP BY 1"),
		set, seq("SELECT s, count(*) FROM (", set, ") u GROUP BY 1"), seq("SELECT count(*), median(k) FROM (", set, ") u"),
		seq("SELECT a.k, a.s FROM ", a, " WHERE ", oneOf(r, "", "NOT"), " EXISTS (SELECT FROM ", b, " WHERE ", on, ")"),
		seq("SELECT a.k, a.s FROM ", a, " WHERE k NOT IN (SELECT v FROM ", b, ")")))
}

// paddedKeyQuery generates queries whose keys are equal bpchar values with different padding.
func paddedKeyQuery(r *rand.Rand) *Syntax {
	rows := func() *Syntax {
		key := oneOf(r, "(s || repeat(' ', v % 3))::bpchar", "s::char(4)", "CASE WHEN v > 1 THEN s::char(3) ELSE s::char(5) END")
		return seq("(SELECT ", key, " x, k FROM ", anyRows(r), " i)")
	}
	return oneOf(r,
		seq("SELECT x::text, count(*) FROM ", rows(), " a GROUP BY x"),
		seq("SELECT k, count(DISTINCT x) FROM ", rows(), " a GROUP BY k"),
		seq("SELECT x, k, count(*) OVER (PARTITION BY x), rank() OVER (ORDER BY x) FROM ", rows(), " a"),
		seq("SELECT a.x, b.x FROM ", rows(), " a JOIN ", rows(), " b USING (x, k)"),
		seq("SELECT x::text, k FROM (", rows(), oneOf(r, " UNION ", " INTERSECT ALL ", " EXCEPT "), rows(), ") u"))
}

// quantifiedQuery generates uncorrelated ANY and ALL subqueries that cannot become joins.
func quantifiedQuery(r *rand.Rand) *Syntax {
	test := func() *Syntax {
		values := oneOf(r, "SELECT v FROM "+anyRows(r)+" i", "SELECT v FROM td ORDER BY 1 DESC LIMIT 2", "SELECT k FROM c", "SELECT 4 / d FROM tb",
			"SELECT rank() OVER (ORDER BY v) FROM ta", "SELECT n FROM tb WHERE random() < 2", "SELECT k FROM ta WHERE v > ALL (SELECT k FROM c WHERE k < 2)")
		return oneOf(r,
			seq("(", oneOf(r, "a.k", "a.v + 1", "a.k + (SELECT min(k) FROM tb)"), oneOf(r, " = ANY", " <> ALL", " < ANY", " >= ALL", " <> ANY", " = ALL"), " (", values, "))"),
			seq("(a.s ", oneOf(r, "LIKE ANY", "> ALL", "NOT IN"), " (SELECT s || '' FROM tb WHERE k > 1 ORDER BY 1 LIMIT 3))"),
			seq("CASE WHEN a.k > 99 THEN a.k > ALL (SELECT 1 / (k - k) FROM tb) ELSE a.v > 1 END"))
	}
	from := " FROM " + oneOf(r, anyRows(r), "c") + " a"
	return seq("WITH c AS MATERIALIZED (SELECT k, v, s FROM tc) ", oneOf(r,
		seq("SELECT k, ", test(), ", ", test(), from),
		seq("SELECT s, count(*)", from, " WHERE ", test(), " OR ", test(), " GROUP BY 1"),
		seq("SELECT ", test(), ", count(DISTINCT v) FILTER (WHERE ", test(), ")", from, " GROUP BY ", oneOf(r, "1", "1, ROLLUP (k)")),
		seq("SELECT k, rank() OVER (ORDER BY k), ", test(), from),
		seq("SELECT k, v, s, ", oneOf(r, seq("lag(", test(), ", (SELECT min(k) FROM tb))"), seq("count(*) FILTER (WHERE ", test(), ")"),
			seq("sum((SELECT max(k) FROM tb) / v) FILTER (WHERE v <> 0)"), seq("ntile((SELECT count(*)::int + 1 FROM tb WHERE f))")),
			" OVER (", oneOf(r, "", "PARTITION BY s"), " ORDER BY k, v, s)", from),
		seq("SELECT a.k, b.v", from, oneOf(r, "", " LEFT", " RIGHT", " FULL"), " JOIN tb b ON ",
			oneOf(r, seq("b.f = (", test(), ")"), seq("a.k = b.k + (SELECT min(v) FROM td)")), oneOf(r, "", " AND a.s <> b.s")),
		seq("SELECT a.k, b.v", from, oneOf(r, " LEFT", " FULL"), " JOIN tb b ON a.k = b.k AND (b.v > 2 OR ", test(), ")")))
}

// rowFunctionQuery generates random functions, set-returning functions and subqueries that read only their row.
// The result does not depend on the random values, unless a plan evaluates one of them twice.
func rowFunctionQuery(r *rand.Rand) *Syntax {
	from := " FROM " + anyRows(r) + " a"
	const elements = " FROM unnest(ARRAY[a.k, a.v, 2]) e"
	rows := oneOf(r,
		seq("SELECT k, (random() BETWEEN 0 AND 1)::int + length(gen_random_uuid()::text) x", from, " WHERE random() < 2 AND v + random() < 3"),
		seq("SELECT min(k) k, count(*) x", from, " GROUP BY gen_random_uuid()"),
		seq("SELECT 1 k, count(DISTINCT z) x", from, " JOIN (SELECT random() z FROM generate_series(1, 2)) g ON z < k + 1"),
		seq("SELECT a.k, b.v x FROM (SELECT k, random() z", from, ") a JOIN tb b ON a.k = b.k AND z + random() < 2"),
		seq("SELECT k, row_number() OVER (", oneOf(r, "ORDER BY k,", "PARTITION BY k ORDER BY"), " random()) x", from),
		seq("SELECT k, row_number() OVER w - rank() OVER w x", from, " WINDOW w AS (", oneOf(r, "", "PARTITION BY k"), " ORDER BY random())"),
		seq("SELECT k, sum(v + (SELECT min(k) FROM tb)) OVER (PARTITION BY v > ALL (SELECT k FROM tc)) x", from),
		seq("SELECT generate_series(1, k) k, unnest(ARRAY[v, 7]) x", from),
		seq("SELECT count(*) k, generate_series(1, max(v)) x", from, oneOf(r, "", " GROUP BY s")),
		seq("SELECT k, x + y x", from, ", ROWS FROM (generate_series(1, k), abs(v), unnest(ARRAY[k, v])) f (x, z, y)"),
		seq("SELECT k, x", from, ", jsonb_to_record(jsonb_build_object('x', v, 'y', s)) f (y text, x int)"),
		seq("SELECT k, x", from, ", json_to_recordset(json_build_array(json_build_object('x', v), '{}'::json)) f (x int)"),
		seq("SELECT k, x", from, ", abs(v - 2) x"),
		seq("SELECT k, x + length(y) x", from, oneOf(r, "", " LEFT"), " JOIN LATERAL (", oneOf(r, "VALUES (a.k, a.s), (NULL, 'n'), (a.v + 1, a.v::text)",
			"SELECT a.k, 'k' UNION ALL SELECT 7, a.s"), ") f (x, y) ON ", oneOf(r, "true", "x < v", "x = v")),
		seq("SELECT k, x", from, oneOf(r, "", " LEFT"), " JOIN LATERAL (", oneOf(r, "VALUES (a.k), (a.v)", "SELECT sum(e)"+elements+" HAVING min(e) > 0",
			"SELECT DISTINCT e"+elements+" ORDER BY 1 LIMIT 2"), ") f (x) ON true"),
		seq("SELECT k, ", oneOf(r, "(SELECT max(e + a.v)"+elements+")", "cardinality(ARRAY(SELECT DISTINCT e"+elements+"))",
			"(EXISTS (SELECT"+elements+" WHERE e > 3))::int", "(k >= ALL (SELECT e"+elements+"))::int"), " x", from))
	return oneOf(r, rows, seq("SELECT k, count(*), sum(x) FROM (", rows, ") q GROUP BY 1"), seq("SELECT q.k, x, b.s FROM (", rows, ") q FULL JOIN td b ON x = b.v"))
}

// gapFillQuery generates gap filling, whose range has zero, one or two fixed ends.
func gapFillQuery(r *rand.Rand) *Syntax {
	bucket := seq("time_bucket_gapfill(", oneOf(r, "'12 hours'", "'1 day'"), ", ts",
		oneOf(r, "", "", ", timestamp '2023-12-31', timestamp '2024-01-03'", ", timestamp '2023-12-31', timestamp 'infinity'"), ")")
	where := oneOf(r, "", "", " WHERE ts >= '2023-12-30'", " WHERE ts > '2024-01-01' AND ts <= '2024-01-04'", " WHERE k > 9")
	series := oneOf(r, "s", "k", "s, f", "n")
	filled := seq("SELECT ", bucket, " b, sum(v) x, ", oneOf(r, "count(*)", "locf(max(v))", "interpolate(min(v))"), " y, ", series,
		" FROM ", oneOf(r, "ta", "tb", "tc JOIN (SELECT w FROM td) z USING (w)"), where, " GROUP BY b, ", series)
	return oneOf(r, filled, seq("SELECT ", oneOf(r, "b", "x", series), ", count(*), sum(y) FROM (", filled, ") g GROUP BY ", oneOf(r, "1, "+series, "1, b, "+series)),
		seq("SELECT b, count(*) FROM (", filled, ") g GROUP BY 1"))
}

// oneGroupQuery generates percentiles and distinct counts without GROUP BY, or with grouping sets.
func oneGroupQuery(r *rand.Rand) *Syntax {
	var calls []*Syntax
	for range 1 + r.IntN(4) {
		fraction, order := oneOf(r, "0", "0.3", "0.5", "1", "ARRAY[0.9, NULL, 0.1]"), oneOf(r, "", " DESC")
		calls = append(calls, seq(oneOf(r,
			seq("percentile_cont(", fraction, ") WITHIN GROUP (ORDER BY ", oneOf(r, "v", "n", "ts - timestamp '2024-01-01'"), order, ")"),
			seq("percentile_disc(", fraction, ") WITHIN GROUP (ORDER BY ", oneOf(r, "k", "s", "n", "ts", "f"), order, ")"),
			seq("count(DISTINCT ", oneOf(r, "k", "s", "t || u", "ts", "n * v", "(v - 2) * 0::float8", "j", "ARRAY[k, v]"), ")"),
			seq("count(DISTINCT ", oneOf(r, "w", "f", "u"), ")"),
			seq(oneOf(r, "count(*)", "avg(n)", "min(s)", "sum(DISTINCT v)", "mode() WITHIN GROUP (ORDER BY k)"))),
			oneOf(r, "", "", " FILTER (WHERE f)")))
	}
	group := seq("SELECT ", commaList(calls), " FROM ", oneOf(r, "ta", "tb", "tc WHERE k > 9", "td WHERE k + v > 9",
		"ta JOIN (SELECT k FROM tb) b USING (k)", "(SELECT * FROM ta UNION ALL SELECT * FROM td) u"))
	sets := seq("SELECT k, f, grouping(k, f), count(DISTINCT s), count(DISTINCT t || u) FILTER (WHERE v > 1), ",
		oneOf(r, "count(*)", "avg(n)", "min(s)", "sum(DISTINCT v)"), " FROM ", oneOf(r, "ta", "tc WHERE k > 9", "td WHERE k + v > 9", "ta JOIN (SELECT k FROM tb) b USING (k)"),
		" GROUP BY ", oneOf(r, "ROLLUP (k, f)", "CUBE (k, f)", "GROUPING SETS (k, f, (), ())", "k, ROLLUP (f)"))
	return oneOf(r, group, group, sets, seq("SELECT o.k, g.* FROM tb o, (", group, ") g"))
}

// lateralQuery generates a lateral or correlated subquery that scans tables, and that package rewrite does not decorrelate.
func lateralQuery(r *rand.Rand) *Syntax {
	where := seq(" WHERE ", oneOf(r, "i.k = o.k", "i.k < o.k", "i.k = o.k AND i.v >= o.v - 1", "i.s = o.s OR i.k = o.v", "i.k IS NOT DISTINCT FROM o.k",
		"o.v > 1", "i.k = o.k AND CASE WHEN i.dirty_d <> 0 THEN 6 / i.dirty_d > o.v END", "i.v > 1"))
	from := seq(" FROM ", oneOf(r, "tb i", "tc i", "td i JOIN ta z ON z.k = i.k", "td i LEFT JOIN ta z ON z.k = i.v AND z.v <> o.v",
		"tb i JOIN (SELECT k FROM tc WHERE tc.v <= o.v) z ON z.k = i.k", "(SELECT * FROM ta WHERE v IN (SELECT k FROM tc WHERE tc.s <> o.s)) i"), where)
	if r.IntN(3) == 0 {
		test := func() *Syntax {
			return oneOf(r, seq("EXISTS (SELECT", from, ")"), seq("(SELECT ", oneOf(r, "count(*)", "max(i.v)"), from, ") > o.k"),
				seq("(SELECT i.v", from, " ORDER BY i.k, 1 LIMIT 1) = o.v"), seq("CASE WHEN o.k > 99 THEN (SELECT max(1 / (i.k - i.k))", from, ") > 0 END"),
				seq("CASE WHEN o.k > 99 THEN (SELECT count(*) FROM tb i JOIN ", oneOf(r, "generate_series(1, 2, 0) x", "(SELECT ntile(0) OVER () x FROM ta) z"),
					" ON x = i.v WHERE i.s = o.s OR i.k = o.v) > 0 END"),
				seq("o.v ", oneOf(r, "IN", "NOT IN", "< ANY", ">= ALL"), " (SELECT ", oneOf(r, "i.v", "max(i.v)"), from, ")"))
		}
		outer := " FROM " + anyRows(r) + " o"
		return oneOf(r, seq("SELECT o.k, ", test(), ", ", test(), outer), seq("SELECT o.k, o.s", outer, " WHERE o.v = 1 OR ", test()),
			seq("SELECT o.k, o.v > 1 AND ", test(), ", CASE WHEN o.v = 1 THEN true WHEN o.k < 2 THEN ", test(), " ELSE o.s = 'a' OR ", test(), " END", outer),
			seq("SELECT o.s, bool_or(", test(), ") FILTER (WHERE o.v > 1)", outer, " GROUP BY 1"),
			seq("SELECT o.s, count(*) FILTER (WHERE ", test(), ")", outer, " GROUP BY 1"))
	}
	sub := oneOf(r,
		seq("SELECT i.v, count(*)", from, " GROUP BY 1", oneOf(r, "", " HAVING min(i.k) <= o.v")),
		seq("SELECT count(*), ", oneOf(r, "sum(i.v + o.v)", "count(1) FILTER (WHERE i.f)", "count(DISTINCT i.s)", "median(i.v)"), from),
		seq("SELECT DISTINCT i.v, o.k", from),
		seq("SELECT i.v, ", oneOf(r, "count(*)", "grouping(i.v)", "count(DISTINCT i.s)", "sum(o.v + i.k) FILTER (WHERE i.f)"), from, " GROUP BY ",
			oneOf(r, "ROLLUP (i.v)", "CUBE (i.v, coalesce(i.k, o.k))", "GROUPING SETS (i.v, i.s)", "GROUPING SETS ((), i.v, ())", "i.v, ROLLUP (o.k)")),
		seq("SELECT count(*), max(i.v)", from, " GROUP BY GROUPING SETS ((), ())"),
		seq("SELECT i.v, i.k", from, " ORDER BY i.s, i.k > o.v"),
		seq("SELECT i.v, i.k", from, " ORDER BY 1 DESC, 2 LIMIT ", oneOf(r, "0", "1", "3"), oneOf(r, "", " OFFSET 2")),
		seq("SELECT count(*), max(c) FROM (SELECT o.v c", from, " LIMIT 3", oneOf(r, "", " OFFSET 1"), ") g"),
		seq("SELECT DISTINCT ON (i.k > o.v) i.v, i.k", from, " ORDER BY i.k > o.v, 1, 2"),
		seq("SELECT i.v, ", oneOf(r, "rank()", "count(*)", "max(i.k + o.v)"), " OVER (", oneOf(r, "", "PARTITION BY i.s", "PARTITION BY i.k = o.v"),
			" ORDER BY i.v", oneOf(r, "", " GROUPS 1 PRECEDING"), ")", from),
		seq("SELECT i.v, i.k", from, oneOf(r, " UNION", " INTERSECT", " EXCEPT"), oneOf(r, "", " ALL"),
			oneOf(r, " SELECT v, k FROM tc WHERE s = o.s", " SELECT v, k FROM tc", " SELECT o.v, o.k")),
		seq("SELECT i.v, sum(i.w)", from, " GROUP BY 1 ORDER BY 2, 1 LIMIT 2"),
		seq("SELECT max(c), count(*) FROM (SELECT count(*) c", from, " GROUP BY i.s) g"),
		seq("SELECT coalesce(i.v, o.v), i.k", from))
	join := seq(" FROM ", anyRows(r), " o", oneOf(r, "", " LEFT"), " JOIN LATERAL (", sub, ") l (x, y) ON ", oneOf(r, "true", "true", "x = o.v", "y > o.k", "o.v > 1 AND y > 0"))
	return oneOf(r, seq("SELECT o.k, o.s, x, y", join), seq("SELECT o.s, count(*), sum(x)", join, " GROUP BY 1"))
}

// correlatedQuery generates subqueries that become mark joins, running aggregates or arrays, and those that can tell equal outer values apart.
func correlatedQuery(r *rand.Rand) *Syntax {
	value := func() *Syntax {
		from := " FROM " + oneOf(r, "tb", "c", anyRows(r)) + " i"
		op := oneOf(r, " < ", " <= ", " > ", " >= ")
		where := seq(" WHERE ", oneOf(r, "", "", "i.k = o.k AND ", "i.s = o.s AND i.v > 0 AND "), oneOf(r, "i.v"+op+"o.v", "o.s"+op+"i.s", "o.z"+op+"i.k"))
		rowIn := seq("(", oneOf(r, "o.v", "o.v + 1", "o.z", "1"), ", o.s) ", oneOf(r, "IN", "NOT IN"), " (SELECT ", oneOf(r, "", "DISTINCT "),
			oneOf(r, "i.v", "i.k", "2"), ", i.s", from, oneOf(r, seq(), seq(), seq(" WHERE i.k = o.k"), where), ")")
		return oneOf(r, rowIn, rowIn,
			seq("(o.k, o.v, o.s) IN (SELECT v, k, s", from, ")"),
			seq("CASE WHEN o.v <> 0 THEN (4 / o.v, o.k) IN (SELECT v, k", from, ") END"),
			seq("EXISTS (SELECT", from, where, oneOf(r, " AND i.v < o.v + 2", " AND i.k <> o.v", " AND o.v <> 0 AND i.k < 4 / o.v"), ")"),
			seq("EXISTS (SELECT", from, " WHERE (i.k = o.v) IS NOT FALSE)"),
			seq("(SELECT ", oneOf(r, "count(*)", "sum(i.k)", "min(i.s)", "avg(i.v) FILTER (WHERE i.k > 1) + count(i.s)"), from, where, ")"),
			seq("(SELECT concat(o.z, ' ', count(*), max(i.s || o.z))", from, where, ")"),
			seq("ARRAY(SELECT ", oneOf(r, seq("i.v", from, where, " ORDER BY i.s DESC, 1"), seq("DISTINCT i.s", from, where, " ORDER BY 1")),
				oneOf(r, "", " LIMIT 2", " LIMIT 3 OFFSET 1"), ")"))
	}
	z := oneOf(r, "(ARRAY['0', '-0', 'NaN', '2']::float8[])[v]", "(ARRAY['-0', '0', 'NaN']::float4[])[k]", "(ARRAY[1.0, 1.00, 1, 'NaN'])[v]")
	with := "WITH c AS MATERIALIZED (SELECT k, v, s FROM tc), o AS MATERIALIZED (SELECT k, v, s, " + z + " z FROM " + anyRows(r) + " a) "
	return seq(with, oneOf(r, seq("SELECT k, v, s, ", value(), " FROM o"), seq("SELECT k, v, s, ", value(), ", ", value(), " FROM o"),
		seq("SELECT k, s FROM o WHERE k = 1 OR (", value(), ") IS NULL"), seq("SELECT ", value(), ", count(*) FROM o GROUP BY 1"),
		seq("SELECT z::text, i.k FROM o LEFT JOIN tb i ON i.k > length(z::text)")))
}

// nestedQuery generates a subquery that reads two rows, o and i: those of two enclosing queries, or of both sides of a join.
func nestedQuery(r *rand.Rand) *Syntax {
	innermost := func() *Syntax {
		return seq(" FROM ", oneOf(r, "tb", "tc"), " x WHERE ", oneOf(r, "x.k = i.v AND x.v > o.v", "x.k = o.v", "x.k = i.v AND x.s = o.s AND x.v <> i.k", "x.v < i.k AND x.s <> i.s",
			"x.k = i.k AND x.v < length(o.z::text)", "x.k = i.v AND EXISTS (SELECT FROM td y WHERE y.k = x.v AND y.v BETWEEN o.v AND i.k)"))
	}
	test := func() *Syntax {
		return oneOf(r, seq(oneOf(r, "", "NOT "), "EXISTS (SELECT", innermost(), ")"), seq("i.v <= (SELECT count(*)", innermost(), ")"),
			seq(oneOf(r, "i.k", "o.k"), oneOf(r, " IN", " NOT IN", " >= ALL"), " (SELECT x.v", innermost(), ")"),
			seq("CASE WHEN i.v <> 0 THEN (SELECT max(x.k) / i.v", innermost(), ") > 0 END"), seq("o.v IN (SELECT k FROM td)"))
	}
	cond := seq(oneOf(r, "i.k = o.k AND ", "i.k = o.k AND i.v >= o.v AND ", "i.k < o.k AND ", "i.s = o.s OR "), test())
	inner := " " + anyRows(r) + " i"
	rows := seq(" FROM", inner, " WHERE ", cond)
	z := oneOf(r, "k", "ARRAY[k, v]", "ARRAY[s]", "(ARRAY['1', '1.0', 'null']::jsonb[])[v]", "(ARRAY['1 day', '24 hours', '0']::interval[])[v]")
	outer := " FROM (SELECT k, v, s, " + z + " z FROM " + anyRows(r) + " a OFFSET 0) o"
	return oneOf(r,
		seq("SELECT o.k, o.v, i.v", outer, oneOf(r, "", " LEFT", " LEFT", " RIGHT"), " JOIN", inner, " ON ", cond),
		seq("SELECT k, v", outer, " WHERE ", oneOf(r, "", "NOT ", "k = 1 OR "), "EXISTS (SELECT", rows, ")"),
		seq("SELECT k, v, (SELECT count(*)", oneOf(r, seq(), seq(" FILTER (WHERE i.k > 1 AND ", test(), ")")), " || z::text", rows, ")", outer),
		seq("SELECT o.k, l.*", outer, ", LATERAL (SELECT i.v, ", test(), rows, " ORDER BY 1, 2", oneOf(r, " LIMIT 2", " OFFSET 1"), ") l"),
		seq("SELECT o.k, (SELECT sum(l.n) FROM", inner, oneOf(r, "", " LEFT"), " JOIN LATERAL (SELECT count(*) n", innermost(),
			oneOf(r, "", " GROUP BY x.s"), ") l ON l.n <> o.v WHERE i.k = o.k)", outer))
}

// materializedQuery generates subqueries that no join can replace, because they are volatile, can fail, or need sorted rows.
func materializedQuery(r *rand.Rand) *Syntax {
	value := func() *Syntax {
		where := seq(" WHERE ", oneOf(r, "", "i.k = o.k AND ", "i.s = o.s AND i.k = o.v AND ", "i.k = o.v + 1 AND ", "upper(i.s) = upper(o.s) AND "),
			oneOf(r, "i.v < o.v", "o.s <= i.s", "i.v BETWEEN o.k - 1 AND o.v", "o.v > 1", "o.v <> 0 AND i.v = 4 / o.v", "i.v >= o.k * 0.5",
				"i.v = (SELECT max(x.v) FROM td x WHERE x.k = o.k)", "i.v > o.v - (SELECT min(k) FROM tb)",
				"i.v IN (SELECT k FROM tb LIMIT 99) = (o.v > 1)", "i.v <= (SELECT count(*) FROM td x WHERE x.k = o.k AND x.v > i.k)"))
		from := seq(" FROM ", oneOf(r, anyRows(r), "tb", "c"), " i", oneOf(r, seq(), seq(),
			seq(oneOf(r, "", " LEFT", " RIGHT"), " JOIN ", oneOf(r, "td", "c", "(SELECT * FROM tc WHERE s = o.s)"), " z ON z.k = i.v", oneOf(r, "", " AND z.v <> o.v"))), where)
		const volatile, sorted = " AND random() < 2", " FROM (SELECT k, v, s FROM tb ORDER BY v DESC, s, k LIMIT 50) i"
		return oneOf(r,
			seq("(SELECT ", oneOf(r, "count(*)", "max(i.s)", "count(DISTINCT i.v)"), from, volatile, ")"),
			seq("(SELECT i.v", from, " ORDER BY 1, random() LIMIT 1)"),
			seq("(SELECT DISTINCT sum(i.v) OVER ()", from, ")"),
			seq("(WITH w AS MATERIALIZED (SELECT i.k, i.v", from, ") SELECT count(*) FROM w a ",
				oneOf(r, "WHERE v > (SELECT avg(v) FROM w)", "JOIN w b USING (v)", "JOIN tb USING (k) WHERE a.v <= (SELECT count(*) FROM w WHERE w.k < tb.v)"), ")"),
			seq("CASE WHEN o.k > 1 THEN (SELECT sum(i.v * o.k)", from, ") END"),
			seq("CASE WHEN o.k > 99 THEN (SELECT k FROM (SELECT k, max(s) s, sum(1 / (v - v)) v FROM tb GROUP BY k LIMIT 9) i", where, ") END"),
			seq("o.v NOT IN (SELECT i.v", from, volatile, oneOf(r, "", " EXCEPT SELECT k FROM td"), ")"),
			seq("ARRAY(SELECT i.v", sorted, oneOf(r, seq(), seq(" WHERE i.k = o.k AND i.s >= o.s", volatile)), ")"))
	}
	outer := " FROM " + oneOf(r, anyRows(r), anyRows(r), "c", "(SELECT * FROM ta ORDER BY k, v, s LIMIT 9)") + " o"
	return seq("WITH c AS MATERIALIZED (SELECT k, v, s FROM tc) ", oneOf(r,
		seq("SELECT o.k, ", value(), ", ", value(), outer),
		seq("SELECT o.s, count(", value(), ")", outer, " GROUP BY ", oneOf(r, "1", "ROLLUP (1)")),
		seq("SELECT o.k, rank() OVER (ORDER BY o.k), ", value(), outer),
		seq("SELECT pg_get_userbyid(o.k), ", value(), outer),
		seq("SELECT o.v, b.v", outer, oneOf(r, " LEFT", " RIGHT", " FULL"), " JOIN td b ON b.k = o.k AND ((", value(), ") IS NULL) = b.f")))
}
