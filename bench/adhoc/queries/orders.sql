-- terminal-counts
SELECT CAST(ts AS date), count(*) FROM order_events WHERE terminal = 'terminal-{0..5}' AND event_type = 'Departed' AND ts >= {day 0..5} GROUP BY 1 ORDER BY 1
-- order-status
SELECT ts, event_type FROM order_events WHERE order_id = {100..3999} ORDER BY ts DESC LIMIT 1
-- order-value
SELECT sum(amount * price - discount) FROM order_items JOIN products USING (product_id) WHERE order_id = {0..3999}
-- no-backup
SELECT processor, count(*), avg(satisfaction) FROM order_events WHERE backup IS NULL AND ts >= {day 10..14} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10
-- most-delayed
SELECT order_id, count(*) FROM order_events WHERE event_type = 'Delayed' AND ts >= {day 0..5} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10
-- customer-deliveries
SELECT count(*) FROM orders o WHERE customer_id = {0..399} AND EXISTS (SELECT 1 FROM order_events e WHERE e.order_id = o.order_id AND event_type = 'Delivered')
-- undelivered
SELECT channel, count(*) FROM orders o WHERE created_at >= {day 10..14}
AND NOT EXISTS (SELECT 1 FROM order_events e WHERE e.order_id = o.order_id AND event_type = 'Delivered') GROUP BY 1 ORDER BY 1
-- top-customers
SELECT customer_id, customer_name, sum(amount * price) FROM customers JOIN orders USING (customer_id) JOIN order_items USING (order_id) JOIN products USING (product_id)
WHERE created_at >= {day 0..5} GROUP BY 1, 2 ORDER BY 3 DESC, 1 LIMIT 10
-- category-by-terminal
SELECT category, sum(amount * price) FROM products JOIN order_items USING (product_id) JOIN order_events USING (order_id)
WHERE event_type = 'Delivered' AND terminal = 'terminal-{0..5}' AND ts >= {day 10..14} GROUP BY 1 ORDER BY 1
-- country-rollup
SELECT country, category, sum(amount * price) FROM customers JOIN orders USING (customer_id) JOIN order_items USING (order_id) JOIN products USING (product_id)
WHERE age BETWEEN {18..25} AND {50..65} GROUP BY ROLLUP (country, category) ORDER BY 3 DESC, 1, 2 LIMIT 50
-- delivery-time
SELECT channel, avg(extract(epoch FROM ts - created_at)) FROM orders JOIN order_events USING (order_id)
WHERE event_type = 'Delivered' AND created_at >= {day 0..5} GROUP BY 1 ORDER BY 1
-- current-status
SELECT event_type, count(*) FROM (SELECT DISTINCT ON (order_id) order_id, ts, event_type FROM order_events WHERE ts >= {day 20..22} ORDER BY order_id, ts DESC) s GROUP BY 1 ORDER BY 1
-- low-stock
SELECT product_id, stock FROM products p WHERE stock < (
  SELECT sum(amount) FROM order_items i JOIN orders USING (order_id) WHERE i.product_id = p.product_id AND created_at >= {day 20..22}) ORDER BY 1 LIMIT 50
-- bought-together
SELECT a.product_id, b.product_id, count(*) FROM order_items a JOIN order_items b ON a.order_id = b.order_id AND a.product_id < b.product_id
WHERE a.product_id < {400..600} GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2 LIMIT 10
