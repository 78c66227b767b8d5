package adhoc

// productions is the fuzzer's grammar. $name expands to one of a symbol's productions or to a column
// of a class in columnClasses, and #name to a constant for that column. Within a production, equal
// symbols expand equally; a digit suffix asks for an independent expansion. Repeating a production
// increases its weight.
//
// Results must be comparable between engines, so the grammar avoids integer division, rounding of
// ties, and ordering or filtering by floating-point sums.
var productions = map[string][]string{
	"where": {"$wide", "$wide", "$pred", "$wide AND $pred", "$wide AND $pred", "$pred1 AND $pred2", "$wide AND ($pred1 OR $pred2)"},
	"wide": {
		"$time >= {day 0..2}", "$time >= {day 22..24}", "$time BETWEEN {day 3..5} AND {day 18..20}", "$num > #num * 0.1", "$id <> #id",
	},
	"pred": {
		"$cat = #cat", "$cat = #cat", "$cat <> #cat", "$cat IN (#cat, #cat, #cat)", "$cat NOT IN (#cat, #cat)", "$id IN (#id, #id, #id, #id)",
		"$num > #num", "$num < #num", "$num BETWEEN #num * 0.25 AND #num", "$num1 + $num2 > #num1", "abs($num - #num) < #num", "$int % {3..9} = 1",
		"$nullable IS NULL", "$nullable IS NOT NULL", "coalesce($nullable, #nullable) <> #nullable", "$nullable IS DISTINCT FROM #nullable",
		"extract(hour FROM $time) BETWEEN {6..10} AND {15..19}", "extract(dow FROM $time) IN ({0..3}, {4..6})", "CAST($time AS date) = CAST(#time AS date)",
		"$time + INTERVAL '{1..48} hours' > #time", "$label LIKE '%{1..9}'", "lower($label) <> lower(#label)", "$label >= #label",
		"$text LIKE '%#text%'", "$text ILIKE '%#text%'", "$text NOT LIKE '%#text%'", "lower($text) LIKE '%#text%'", "$text ~ '^.*#text[0-9]+.*'",
		"strpos($text, '#text') > 0", "length($text) > {18..40}",
		"#tags = ANY ($tags)", "$tags && ARRAY[#tags, #tags]", "array_length($tags, 1) > {1..3}", "$tableaupred", "$tableaupred",
	},
	// Tableau casts most operands, spells out the handling of NULL, and builds dates from their parts.
	"tableaupred": {
		"(CASE WHEN $cat IN (#cat, #cat) THEN false ELSE true END)", "($nullable >= #nullable OR $nullable IS NULL)", "NOT ($nullable IS NULL)",
		"CAST(trunc(extract(day FROM $time)) AS integer) = {1..28}", "strpos(CAST(lower(CAST($label AS text)) AS text), '{1..9}') > 0",
		"CAST($cat AS text) = CAST(#cat AS text)",
	},
	"tableaukey": {
		"CAST(trunc(extract(year FROM $time)) AS integer) * 100 + CAST(trunc(extract(month FROM $time)) AS integer)",
		"1 + CAST(extract(dow FROM $time) AS integer)", "date_trunc('day', CAST(CAST($time AS date) AS timestamp))",
		"date_trunc('day', $time) + (-CAST(extract(dow FROM $time) AS integer)) * INTERVAL '1 day'", "CAST($time AS date) - DATE '2025-01-01'",
		"CASE WHEN $label IN (#label, #label) THEN 'group' ELSE $label END", "CAST(floor($num / 64.0) AS bigint) * 64", "ltrim(rtrim(substr($label, 1, 1024)))",
	},
	"bucket": {
		"date_trunc('hour', $time)", "date_trunc('day', $time)", "date_trunc('minute', $time)", "date_trunc('week', $time)", "CAST($time AS date)",
		"extract(hour FROM $time)", "extract(dow FROM $time)", "floor(extract(epoch FROM $time) / 900)",
	},
	"key": {
		"$cat", "$cat", "$cat", "$cat", "$id", "$id", "$id", "$bucket", "$bucket", "$bucket", "$computed", "$computed", "$computed",
	},
	"computed": {
		"floor($num / 8.0)", "$int % 10", "CASE WHEN $num < #num THEN 'low' WHEN $num < 2 * #num THEN 'medium' ELSE 'high' END",
		"CASE WHEN $pred THEN 1 ELSE 0 END", "coalesce($nullable, #nullable)", "upper($label)", "left($label, 7)", "$label || ':' || $cat",
		"$text", "split_part($text, '/', 4)", "substring($text, 1, 24)", "regexp_replace($text, '[0-9]+', 'N', 'g')", "length($text)",
		"replace($label, '-', '_')", "CAST($id AS text)", "$tags[1]", "$tableaukey", "$tableaukey", "$tableaukey",
	},
	"value": {
		"$num", "$num", "$num", "$num", "$num", "$num", "$num1 + $num2", "$num1 * 1.0 * $num2", "$num * 1.{1..9}", "coalesce($num, 0)", "abs($num - #num)",
		"greatest($num, #num)", "CASE WHEN $pred THEN $num ELSE 0 END", "CAST($num1 AS double precision) / nullif($num2, 0)",
		"ln(CAST($num AS double precision) + 1)", "$num / 1000.0", "length($text)",
		"round($decimal * $int * 1.{1..9}7, 2)", "CAST($int AS bigint)", "CASE WHEN $num1 = 0 THEN NULL ELSE CAST($num2 AS double precision) / $num1 END",
		"CAST($decimal AS numeric(30, 12)) * $int",
	},
	"exact": {"count(*)", "count(*)", "sum($int)", "max($num)", "count(DISTINCT $id)", "count(*) FILTER (WHERE $pred)"},
	"agg": {
		"$exact", "$exact", "$exact", "sum($value)", "sum($value)", "sum($value)", "avg($value)", "avg($value)", "min($value)", "max($num) - min($num)",
		"stddev_samp($num)", "count(DISTINCT $cat)", "count($nullable)", "avg($num) FILTER (WHERE $pred)", "sum(CASE WHEN $pred THEN 1 ELSE 0 END)",
		"count(DISTINCT CASE WHEN $pred THEN $id END)", "count(DISTINCT $bucket)", "extract(epoch FROM max($time) - min($time))", "length(max($label))",
		"percentile_cont(0.{50..99}) WITHIN GROUP (ORDER BY CAST($num AS double precision))",
		"count(DISTINCT CAST($id AS text))", "length(string_agg(DISTINCT CAST($cat AS text), ','))", "sum(1)",
	},
	"sums": {"sum($value1), sum($value2), sum($value3), sum($value4), sum($value5), sum($value6)"},
	"window": {
		"row_number() OVER ($partition)", "abs($num - lag($num) OVER ($partition))", "sum($num) OVER ($partition)", "first_value($num) OVER ($partition)",
		"avg($num) OVER ($partition ROWS {5..30} PRECEDING)", "max($num) OVER ($partition ROWS {5..30} PRECEDING)", "avg($num) OVER (PARTITION BY $key)",
		"rank() OVER (PARTITION BY $cat ORDER BY $num)", "ntile(10) OVER (ORDER BY $num)", "abs(extract(epoch FROM lead($time) OVER ($partition) - $time))",
	},
	"partition": {"PARTITION BY $entity ORDER BY $sequence"},
	"rows":      {"FROM $from WHERE $where"},
	"setop":     {"UNION", "INTERSECT", "EXCEPT"},
	"not":       {"", "NOT"},
	"sets":      {"ROLLUP (k, l)", "CUBE (k, l)", "GROUPING SETS ((k), (l))"},
}

// shapes holds the start productions of the grammar, one per overall query shape. Large results are
// aggregated or limited, so that the speed of the client does not matter.
var shapes = []template{
	{"total", "SELECT $agg1, $agg2, $agg3 $rows"},
	{"count", "SELECT count(*) $rows AND $pred"},
	{"group", "SELECT $key AS k, $agg1, $agg2 $rows GROUP BY 1 ORDER BY 1 LIMIT 100"},
	{"group", "SELECT $cat AS k, $agg1, $agg2, $agg3 $rows GROUP BY 1 ORDER BY 1"},
	{"series", "SELECT $bucket AS k, $cat AS l, $agg $rows GROUP BY 1, 2 ORDER BY 1, 2 LIMIT 100"},
	{"top", "SELECT $key AS k, $exact AS a, $agg $rows GROUP BY 1 ORDER BY 2 DESC NULLS LAST, 1 LIMIT 20"},
	{"top", "SELECT $key1 AS k, $key2 AS l, $exact AS a $rows GROUP BY 1, 2 ORDER BY 3 DESC NULLS LAST, 1, 2 LIMIT 20"},
	{"having", "SELECT count(*), avg(a) FROM (SELECT $key1 AS k, $key2 AS l, $agg AS a $rows GROUP BY 1, 2 HAVING count(*) > {1..3}) s"},
	{"histogram", "SELECT a, count(*), avg(b) FROM (SELECT $id, $exact AS a, $agg AS b $rows GROUP BY 1) s GROUP BY 1 ORDER BY 1 LIMIT 50"},
	{"distinct", "SELECT count(*) FROM (SELECT DISTINCT $key1 AS k, $key2 AS l $rows) s"},
	{"values", "SELECT DISTINCT $key AS k $rows ORDER BY 1 LIMIT 50"},
	{"rollup", "SELECT k, l, count(*), sum(v) FROM (SELECT $cat AS k, $key AS l, $value AS v $rows) s GROUP BY $sets ORDER BY 3 DESC, 1, 2, 4 LIMIT 50"},
	{"recent", "SELECT $columns $rows ORDER BY $sequence DESC, $entity LIMIT 50"},
	{"page", "SELECT $entity AS e, $sequence AS s, $num AS v, $key AS k $rows ORDER BY 3 DESC NULLS LAST, 1, 2 LIMIT 50 OFFSET {0..5000}"},
	{"window", "SELECT count(w), avg(w) FROM (SELECT $window AS w $rows) s"},
	{"ranked", "SELECT count(*), sum(v) FROM (SELECT $num AS v, row_number() OVER (PARTITION BY $key ORDER BY $num DESC NULLS LAST) AS n $rows) s WHERE n <= {1..3}"},
	{"latest", "SELECT count(*), sum(v) FROM (SELECT DISTINCT ON ($entity) $num AS v $rows ORDER BY $entity, $sequence DESC) s"},
	{"share", "SELECT k, l, a * 100.0 / nullif(sum(a) OVER (PARTITION BY k), 0) FROM (SELECT $key AS k, $cat AS l, $exact AS a $rows GROUP BY 1, 2) s ORDER BY 1, 2 LIMIT 50"},
	{"in", "SELECT $cat, $agg $rows1 AND $entity $not IN (SELECT $entity $rows2 AND $pred) GROUP BY 1 ORDER BY 1"},
	{"leaders", "SELECT $key AS k, $agg $rows1 AND $id IN (SELECT $id $rows2 GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT 10) GROUP BY 1 ORDER BY 1 LIMIT 50"},
	{"exists", "SELECT count(*) FROM (SELECT $id AS k $rows1) s WHERE $not EXISTS (SELECT 1 $rows2 AND $id = s.k)"},
	{"scalar", "SELECT count(*), $agg $rows1 AND $num > (SELECT avg($num) * 1.0137 $rows2)"},
	{"correlated", "SELECT count(*) FROM (SELECT $id AS k, $num AS v $rows1) s WHERE v >= (SELECT max($num) $rows2 AND $id = s.k)"},
	{"setop", "SELECT count(*) FROM (SELECT $id $rows1 $setop SELECT $id $rows2) s"},
	{"union", "SELECT k, count(*), sum(v) FROM (SELECT $key AS k, $num AS v $rows1 UNION ALL SELECT $key, $num $rows2) s GROUP BY 1 ORDER BY 1 LIMIT 50"},
	{"compare", "WITH a AS (SELECT $key AS k, $agg AS v $rows1 GROUP BY 1), b AS (SELECT $key AS k, $agg AS v $rows2 GROUP BY 1) " +
		"SELECT count(*), sum(a.v), sum(b.v) FROM a LEFT JOIN b USING (k)"},
	{"baseline", "WITH r AS (SELECT $key AS k, $num AS v $rows) SELECT count(*), sum(v) FROM r JOIN (SELECT k, avg(v) AS mean FROM r GROUP BY 1) m USING (k) WHERE v > mean * 1.50137"},
	{"measures", "SELECT $cat, $sums1, $sums2, $sums3, $sums4 $rows GROUP BY 1 ORDER BY 1"},
	{"sorted", "SELECT $entity AS e, $sequence AS s $rows ORDER BY $computed NULLS LAST, 2, 1 LIMIT 20"},
	{"unnest", "SELECT tag, $exact AS a, $agg FROM $from, unnest($tags) u (tag) WHERE $where GROUP BY 1 ORDER BY 2 DESC NULLS LAST, 1 LIMIT 20"},
	{"either", "SELECT count(*), $agg $rows1 AND ($id1 IN (SELECT $id1 $rows2 AND $pred1) OR $id2 IN (SELECT $id2 $rows3 AND $pred2))"},
	{"pairs", "WITH r AS (SELECT DISTINCT $id AS k, $cat AS l $rows) " +
		"SELECT a.l, b.l, count(*) FROM r a JOIN r b ON a.k = b.k AND a.l < b.l GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2 LIMIT 20"},
	// Tableau joins a table with its own aggregate for level-of-detail expressions and top-N filters.
	{"detail", "SELECT $cat, count(*), avg(a) FROM $from JOIN (SELECT $key AS k, $exact AS a $rows1 GROUP BY 1) d ON $key IS NOT DISTINCT FROM k " +
		"WHERE $where GROUP BY 1 ORDER BY 1"},
	{"members", "SELECT $cat, $agg FROM $from JOIN (SELECT $id AS k, $exact AS a $rows1 GROUP BY 1 ORDER BY 2 DESC NULLS LAST, 1 LIMIT 10) d " +
		"ON ($id = k OR ($id IS NULL AND k IS NULL)) WHERE $where GROUP BY 1 ORDER BY 1"},
}
