-- substring
SELECT count(*) FROM logs WHERE message LIKE '%{cart|search|invoice}/{100..999}%'
-- case-insensitive
SELECT service, count(*) FROM logs WHERE message ILIKE '%timeout%/{10..99}%' GROUP BY 1 ORDER BY 1
-- regex
SELECT count(*) FROM logs WHERE message ~ '^.*(denied|exception).*/{10..99}[0-9]+:.*$'
-- tail
SELECT * FROM logs WHERE level = 'ERROR' AND message LIKE '%payment/{10..99}%' ORDER BY ts DESC LIMIT 50
-- trace
SELECT ts, service, message FROM logs WHERE trace_id = '4bf92f3577b34da6{0..4999}' ORDER BY ts
-- error-rate
SELECT date_trunc('day', ts), avg(CASE WHEN status LIKE '5%' THEN 1.0 ELSE 0 END) FROM logs WHERE bytes > {1..999} GROUP BY 1 ORDER BY 1
-- patterns
SELECT regexp_replace(message, '[0-9]+', '<{0..999}>', 'g'), count(*) FROM logs WHERE ts >= {day 24..25} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 20
-- endpoints
SELECT split_part(path, '/', 4), count(*), percentile_cont(0.{90..99}) WITHIN GROUP (ORDER BY latency_ms) FROM logs WHERE ts >= {day 0..3} GROUP BY 1 ORDER BY 1
-- slow-traces
SELECT trace_id, count(DISTINCT service), max(latency_ms) FROM logs WHERE ts >= {day 14..16} GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 20
