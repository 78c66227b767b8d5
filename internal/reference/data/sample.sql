CREATE TABLE sales (id serial PRIMARY KEY, at timestamp, region text, item text, quantity int, price numeric(6,2), paid boolean);
INSERT INTO sales (at, region, item, quantity, price, paid) VALUES
  ('2026-01-05 09:00', 'eu', 'tea',    2, 3.00, true),
  ('2026-01-05 14:30', 'us', 'cake',   1, 4.50, true),
  ('2026-01-07 10:15', 'eu', 'tea',    5, 3.00, false),
  ('2026-01-07 16:45', 'us', 'coffee', 8, 2.50, true);
COMMENT ON TABLE sales IS 'One row per sale';
COMMENT ON COLUMN sales.price IS 'Unit price';
CREATE VIEW unpaid AS SELECT id, item FROM sales WHERE NOT paid;
CREATE SEQUENCE order_ids;
CREATE FUNCTION with_tax(amount numeric) RETURNS numeric LANGUAGE sql AS 'SELECT amount * 1.2';
CREATE TABLE embeddings (item text, embedding real[]);
INSERT INTO embeddings VALUES ('tea', '{1,0}'), ('cake', '{0,1}');
CREATE TABLE rates (bond text, rate numeric(6,2), vf date, vt date, KEY (bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING;
PUT INTO rates VALUES ('XS1', 4.00, '2026-01-01', NULL);
CREATE TAG 'launch' ON rates;
CREATE USER analyst;
ALTER ROLE analyst SET attribute.region = 'eu';
GRANT SELECT ON sales TO analyst;
