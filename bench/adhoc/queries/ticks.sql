-- candles
SELECT date_trunc('day', ts), (array_agg(price ORDER BY ts))[1], max(price), min(price), (array_agg(price ORDER BY ts DESC))[1], sum(size)
FROM trades WHERE symbol = 'S{0..50}' AND ts >= {day 0..2} GROUP BY 1 ORDER BY 1
-- vwap
SELECT symbol, sum(price * size) / sum(size) FROM trades WHERE ts >= {day 0..3} GROUP BY 1 ORDER BY 1 LIMIT 100
-- last-quote
SELECT DISTINCT ON (symbol) symbol, ts, bid FROM quotes WHERE ts <= {day 27..30} ORDER BY symbol, ts DESC
-- volatility
SELECT symbol, stddev_samp(r) FROM (
  SELECT symbol, ln((price + 1) / (lag(price) OVER (PARTITION BY symbol ORDER BY ts) + 1)) AS r FROM trades WHERE ts >= {day 0..3}) s GROUP BY 1 ORDER BY 1 LIMIT 100
-- moving-average
SELECT avg(abs(price - m)) FROM (
  SELECT price, avg(price) OVER (PARTITION BY symbol ORDER BY ts ROWS {20..50} PRECEDING) AS m FROM trades WHERE ts >= {day 14..16}) s
-- drawdown
SELECT symbol, max(peak - price) FROM (
  SELECT symbol, price, max(price) OVER (PARTITION BY symbol ORDER BY ts) AS peak FROM trades WHERE ts >= {day 14..16}) s GROUP BY 1 ORDER BY 1 LIMIT 100
-- as-of
SELECT t.venue, avg(abs(price - bid)) FROM (SELECT * FROM trades WHERE ts >= {day 24..25}) t
ASOF JOIN quotes q ON t.symbol = q.symbol AND t.ts >= q.ts GROUP BY 1 ORDER BY 1
-- band-join
SELECT count(*), avg(spread) FROM trades t JOIN quotes q ON t.symbol = q.symbol AND q.ts BETWEEN t.ts - INTERVAL '{5..15} minutes' AND t.ts
WHERE size > {4940..4960}
-- sector-flow
SELECT sector, venue, sum(CASE WHEN side = 'buy' THEN size ELSE -size END) FROM trades JOIN symbols USING (symbol)
WHERE ts >= {day 0..3} GROUP BY 1, 2 ORDER BY 1, 2
-- spread-percentile
SELECT venue, percentile_cont(0.{90..99}) WITHIN GROUP (ORDER BY spread) FROM quotes WHERE depth > {1..50} GROUP BY 1 ORDER BY 1
