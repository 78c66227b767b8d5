-- one-host
SELECT date_trunc('hour', ts), max(cpu) FROM samples WHERE host = 'host-{0..999}' AND ts >= {day 26..27} GROUP BY 1 ORDER BY 1
-- all-hosts
SELECT count(*), avg(c), avg(m), avg(d) FROM (
  SELECT avg(cpu) AS c, avg(mem) AS m, avg(disk) AS d FROM samples WHERE ts >= {day 14..16} GROUP BY host, date_trunc('hour', ts)) s
-- latest-distinct
SELECT count(*), sum(cpu) FROM (SELECT DISTINCT ON (host) host, ts, cpu FROM samples WHERE ts < {day 28..30} ORDER BY host, ts DESC) s
-- latest-ranked
SELECT count(*), sum(cpu) FROM (SELECT cpu, row_number() OVER (PARTITION BY host ORDER BY ts DESC) AS n FROM samples WHERE ts < {day 28..30}) s WHERE n = 1
-- latest-lateral
SELECT team, avg(cpu) FROM hosts h, LATERAL (SELECT cpu FROM samples s WHERE s.host = h.host AND ts < {day 28..30} ORDER BY ts DESC LIMIT 1) l GROUP BY 1 ORDER BY 1
-- alerts
SELECT host, count(*) FROM samples WHERE cpu > {70..80}.{0..9} AND mem > {70..80} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10
-- percentile
SELECT service, percentile_cont(0.{90..99}) WITHIN GROUP (ORDER BY cpu) FROM samples WHERE ts >= {day 0..3} GROUP BY 1 ORDER BY 1
-- histogram
SELECT floor(cpu / {5..15}), count(*) FROM samples WHERE ts >= {day 0..3} GROUP BY 1 ORDER BY 1
-- rate
SELECT region, avg(abs(delta)) FROM (
  SELECT region, net_bytes - lag(net_bytes) OVER (PARTITION BY host ORDER BY ts) AS delta FROM samples WHERE ts >= {day 14..16}) s GROUP BY 1 ORDER BY 1
-- z-score
SELECT count(*) FROM (
  SELECT (procs - avg(procs) OVER w) / nullif(stddev_samp(procs) OVER w, 0) AS z FROM samples WHERE ts >= {day 26..27}
  WINDOW w AS (PARTITION BY host ORDER BY ts ROWS {20..40} PRECEDING)) s WHERE z > 1.90137
-- team-usage
SELECT team, os, sum(cpu * cores) FROM samples JOIN hosts USING (host) WHERE ts >= {day 0..3} GROUP BY 1, 2 ORDER BY 1, 2
