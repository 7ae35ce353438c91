-- The tables and operations of tpcc.py, for PostgreSQL. Each call is one round trip.

CREATE TABLE items (warehouse int, item int, price int, PRIMARY KEY (warehouse, item));
CREATE TABLE stock (warehouse int, item int, qty int, sold int, PRIMARY KEY (warehouse, item))
    WITH (fillfactor = 80);
-- A table for each counter, so that a payment and a new order never write the same row.
CREATE TABLE warehouse_ytd (warehouse int PRIMARY KEY, paid bigint);
CREATE TABLE district_ytd (warehouse int, district int, paid bigint, PRIMARY KEY (warehouse, district));
CREATE TABLE last_order (warehouse int, district int, number int, PRIMARY KEY (warehouse, district));
CREATE TABLE customers (
    warehouse int, district int, customer int, balance bigint, PRIMARY KEY (warehouse, district, customer)
) WITH (fillfactor = 80);
CREATE TABLE orders (
    warehouse int, district int, number int, customer int, lines int, at timestamptz,
    PRIMARY KEY (warehouse, district, number)
);
CREATE INDEX ON orders (warehouse, district, customer, number);
CREATE TABLE order_lines (
    warehouse int, district int, number int, item int, supplier int, qty int, amount int,
    PRIMARY KEY (warehouse, district, number, item, supplier)
);
CREATE TABLE new_orders (warehouse int, district int, number int, PRIMARY KEY (warehouse, district, number));
CREATE TABLE delivered (
    warehouse int, district int, number int, carrier int, at timestamptz,
    PRIMARY KEY (warehouse, district, number)
);
CREATE TABLE history (warehouse int, district int, customer int, amount int);

CREATE FUNCTION add_items(w int, numbers int[]) RETURNS void LANGUAGE sql AS $$
    INSERT INTO items SELECT w, i, 100 + i FROM unnest(numbers) i;
    INSERT INTO stock SELECT w, i, 50, 0 FROM unnest(numbers) i;
$$;

CREATE FUNCTION add_district(w int, d int, numbers int[]) RETURNS void LANGUAGE sql AS $$
    INSERT INTO customers SELECT w, d, c, 0 FROM unnest(numbers) c;
    INSERT INTO last_order VALUES (w, d, 0);
    INSERT INTO district_ytd VALUES (w, d, 0);
    INSERT INTO warehouse_ytd VALUES (w, 0) ON CONFLICT DO NOTHING;
$$;

-- A line is an item, a supplier and a quantity. They come sorted, so that no deadlock arises.
CREATE FUNCTION new_order(w int, d int, c int, lines int[][], OUT o int, OUT total int)
LANGUAGE plpgsql AS $$
DECLARE
    line int[];
    cost int;
BEGIN
    UPDATE last_order SET number = number + 1 WHERE warehouse = w AND district = d RETURNING number INTO o;
    PERFORM FROM customers WHERE warehouse = w AND district = d AND customer = c;
    IF NOT FOUND THEN RAISE 'no such customer'; END IF;
    INSERT INTO orders VALUES (w, d, o, c, array_length(lines, 1), now());
    INSERT INTO new_orders VALUES (w, d, o);
    total := 0;
    FOREACH line SLICE 1 IN ARRAY lines LOOP
        SELECT price * line[3] INTO cost FROM items WHERE warehouse = w AND item = line[1];
        IF NOT FOUND THEN RAISE 'no such item'; END IF;
        UPDATE stock SET qty = (qty - line[3] + 81) % 91 + 10, sold = sold + line[3]
            WHERE warehouse = line[2] AND item = line[1];
        INSERT INTO order_lines VALUES (w, d, o, line[1], line[2], line[3], cost);
        total := total + cost;
    END LOOP;
END $$;

CREATE FUNCTION payment(w int, d int, cw int, cd int, c int, cents int) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE warehouse_ytd SET paid = paid + cents WHERE warehouse = w;
    UPDATE district_ytd SET paid = paid + cents WHERE warehouse = w AND district = d;
    UPDATE customers SET balance = balance - cents WHERE warehouse = cw AND district = cd AND customer = c;
    IF NOT FOUND THEN RAISE 'no such customer'; END IF;
    INSERT INTO history VALUES (w, d, c, cents);
END $$;

CREATE FUNCTION delivery(w int, carrier int) RETURNS TABLE (d int, o int) LANGUAGE plpgsql AS $$
BEGIN
    FOR d IN SELECT generate_series(0, 9) LOOP
        SELECT min(number) INTO o FROM new_orders WHERE warehouse = w AND district = d;
        CONTINUE WHEN o IS NULL;
        DELETE FROM new_orders WHERE warehouse = w AND district = d AND number = o;
        INSERT INTO delivered VALUES (w, d, o, carrier, now());
        UPDATE customers SET balance = balance + (
            SELECT sum(amount) FROM order_lines WHERE warehouse = w AND district = d AND number = o
        ) WHERE warehouse = w AND district = d AND customer = (
            SELECT customer FROM orders WHERE warehouse = w AND district = d AND number = o
        );
        RETURN NEXT;
    END LOOP;
END $$;

CREATE FUNCTION order_status(w int, d int, c int) RETURNS SETOF order_lines LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT * FROM order_lines WHERE warehouse = w AND district = d AND number = (
        SELECT max(number) FROM orders WHERE warehouse = w AND district = d AND customer = c
    );
END $$;

CREATE FUNCTION stock_level(w int, d int, low int) RETURNS bigint LANGUAGE plpgsql STABLE AS $$
DECLARE
    last int := (SELECT number FROM last_order WHERE warehouse = w AND district = d);
BEGIN
    RETURN (
        SELECT count(DISTINCT item) FROM order_lines l
        WHERE warehouse = w AND district = d AND number > last - 20
            AND (SELECT qty FROM stock s WHERE s.warehouse = w AND s.item = l.item) < low
    );
END $$;

CREATE FUNCTION totals(w int, OUT bigint, OUT bigint) LANGUAGE sql AS $$
    SELECT (SELECT sum(number) FROM last_order WHERE warehouse = w), paid FROM warehouse_ytd WHERE warehouse = w
$$;
