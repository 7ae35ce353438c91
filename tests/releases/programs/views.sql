CREATE TABLE orders (id INTEGER PRIMARY KEY, customer TEXT, amount INTEGER);
CREATE TABLE refunds (id INTEGER);
CREATE VIEW large AS SELECT id FROM orders WHERE amount > 100;
CREATE VIEW kept AS SELECT id FROM orders WHERE id NOT IN (SELECT id FROM refunds);
CREATE VIEW totals AS SELECT customer, SUM(amount) AS total FROM orders GROUP BY customer;
