-- daily-users
SELECT CAST(ts AS date), count(DISTINCT user_id) FROM events WHERE ts >= {day 0..2} GROUP BY 1 ORDER BY 1
-- breakdown
SELECT country, device, count(*), count(DISTINCT user_id), sum(revenue) FROM events
WHERE event = '{checkout|purchase}' AND ts >= {day 0..5} GROUP BY 1, 2 ORDER BY 1, 2
-- funnel-filter
SELECT count(a), count(*) FILTER (WHERE b > a), count(*) FILTER (WHERE b > a AND c > b) FROM (
  SELECT min(ts) FILTER (WHERE event = 'view') AS a, min(ts) FILTER (WHERE event = 'add_to_cart') AS b, max(ts) FILTER (WHERE event = 'purchase') AS c
  FROM events WHERE ts >= {day 0..3} GROUP BY user_id) s
-- funnel-join
WITH a AS (SELECT user_id, min(ts) AS t FROM events WHERE event = 'view' AND ts >= {day 0..3} GROUP BY 1),
b AS (SELECT user_id, min(ts) AS t FROM events JOIN a USING (user_id) WHERE event = 'add_to_cart' AND ts > t AND ts < t + INTERVAL '{100..170} hours' GROUP BY 1),
c AS (SELECT DISTINCT user_id FROM events JOIN b USING (user_id) WHERE event = 'purchase' AND ts > t)
SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b), (SELECT count(*) FROM c)
-- retention
WITH f AS (SELECT user_id, min(CAST(ts AS date)) AS cohort FROM events WHERE ts >= {t=day 0..3} GROUP BY 1)
SELECT cohort, CAST(ts AS date) - cohort, count(DISTINCT user_id) FROM events JOIN f USING (user_id) WHERE ts >= {t} GROUP BY 1, 2 ORDER BY 1, 2 LIMIT 100
-- sessionize
SELECT count(*) FROM (SELECT ts - lag(ts) OVER (PARTITION BY user_id ORDER BY ts) AS gap FROM events WHERE ts >= {day 0..3}) s
WHERE gap IS NULL OR gap > INTERVAL '{20..40} minutes'
-- session-length
SELECT n, count(*), avg(seconds) FROM (
  SELECT count(*) AS n, extract(epoch FROM max(ts) - min(ts)) AS seconds FROM events WHERE ts >= {day 0..3} GROUP BY session_id) s GROUP BY 1 ORDER BY 1
-- paths
SELECT event, successor, count(*) FROM (
  SELECT event, lead(event) OVER (PARTITION BY user_id ORDER BY ts) AS successor FROM events WHERE ts >= {day 14..16}) s GROUP BY 1, 2 ORDER BY 1, 2
-- first-touch
SELECT campaign, count(*) FROM (SELECT DISTINCT ON (user_id) user_id, ts, campaign FROM events WHERE ts >= {day 0..3} ORDER BY user_id, ts) s GROUP BY 1 ORDER BY 1
-- churn
SELECT count(*) FROM (SELECT user_id FROM events WHERE ts < {t=day 20..23} EXCEPT SELECT user_id FROM events WHERE ts >= {t}) s
-- top-pages
SELECT split_part(url, '?', 1), count(*), avg(duration_ms) FROM events WHERE ts >= {day 0..3} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 20
-- revenue-by-tier
SELECT tier, date_trunc('week', ts), sum(revenue), count(DISTINCT company) FROM events JOIN users USING (user_id)
WHERE event = 'purchase' AND seats < {100..200} GROUP BY 1, 2 ORDER BY 1, 2
-- heatmap
SELECT extract(dow FROM ts), extract(hour FROM ts), count(*) FROM events WHERE duration_ms > {100..2000} GROUP BY 1, 2 ORDER BY 1, 2
