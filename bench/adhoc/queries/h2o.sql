-- sum-by-text
SELECT count(*), sum(a) FROM (SELECT sum(v1) AS a FROM h2o WHERE seq >= {0..9999} GROUP BY id1) s
-- sum-by-two
SELECT count(*), sum(a) FROM (SELECT sum(v1) AS a FROM h2o WHERE seq >= {0..9999} GROUP BY id1, id2) s
-- many-text-groups
SELECT count(*), sum(a), sum(b) FROM (SELECT sum(v1) AS a, avg(v3) AS b FROM h2o WHERE seq >= {0..9999} GROUP BY id3) s
-- means
SELECT count(*), sum(a), sum(b), sum(c) FROM (SELECT avg(v1) AS a, avg(v2) AS b, avg(v3) AS c FROM h2o WHERE seq >= {0..9999} GROUP BY id4) s
-- many-int-groups
SELECT count(*), sum(a), sum(b), sum(c) FROM (SELECT sum(v1) AS a, sum(v2) AS b, sum(v3) AS c FROM h2o WHERE seq >= {0..9999} GROUP BY id6) s
-- median
SELECT count(*), sum(a), sum(b) FROM (SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY v3) AS a, stddev_samp(v3) AS b FROM h2o WHERE seq >= {0..9999} GROUP BY id4, id5) s
-- range
SELECT count(*), sum(a) FROM (SELECT max(v1) - min(v2) AS a FROM h2o WHERE seq >= {0..9999} GROUP BY id3) s
-- regression
SELECT count(*), sum(a) FROM (SELECT power(covar_pop(v1, v2), 2) AS a FROM h2o WHERE seq >= {0..9999} GROUP BY id2, id4) s
-- unique-groups
SELECT count(*), sum(a), sum(b) FROM (SELECT sum(v3) AS a, count(*) AS b FROM h2o WHERE seq >= {0..9999} GROUP BY id1, id2, id3, id4, id5, id6) s
-- top-two
SELECT count(*), sum(v3) FROM (SELECT v3, row_number() OVER (PARTITION BY id6 ORDER BY v3 DESC) AS n FROM h2o WHERE seq >= {0..9999}) s WHERE n <= 2
-- join-small
SELECT count(*), sum(v3 * small_value), max(small_class) FROM h2o JOIN h2o_small USING (id4) WHERE seq >= {0..9999}
-- join-text
SELECT count(*), sum(v3 * medium_value), max(medium_class) FROM h2o JOIN h2o_medium USING (id3) WHERE seq >= {0..9999}
-- left-join-text
SELECT count(*), sum(v3 * medium_value), max(medium_class) FROM h2o LEFT JOIN h2o_medium USING (id3) WHERE seq >= {0..9999}
-- join-big
SELECT count(*), sum(v3 * big_value), max(big_class) FROM h2o JOIN h2o_big USING (id7) WHERE seq >= {0..9999}
-- deep-offset
SELECT seq, id3, v3 FROM h2o ORDER BY v3, seq LIMIT 10 OFFSET {300000..390000}
