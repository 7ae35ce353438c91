"""The calls of `programs/everyday.py` for SQLite, with the indexes that a developer would add."""

import sqlite3

SCHEMA = """
CREATE TABLE jobs(id INTEGER PRIMARY KEY, due, priority, done);
INSERT INTO jobs SELECT n, iif(n % 7, n, NULL), n % 3, n % 2 = 0 FROM numbered;
CREATE INDEX by_due ON jobs(due);
CREATE INDEX by_done ON jobs(done);
CREATE INDEX open_by_due ON jobs(done, due);
CREATE INDEX by_priority ON jobs(priority DESC);
CREATE INDEX by_priority_and_due ON jobs(priority, due DESC);
CREATE TABLE users(id INTEGER PRIMARY KEY, name TEXT);
INSERT INTO users SELECT n, 'Customer ' || n || '.' FROM numbered;
CREATE INDEX by_name ON users(name);
CREATE INDEX by_lower_name ON users(lower(name));
CREATE TABLE messages(id INTEGER PRIMARY KEY, room, at);
INSERT INTO messages SELECT n, n % 2, -n FROM numbered;
CREATE INDEX by_room ON messages(room, at);
CREATE INDEX by_time ON messages(at);
CREATE TABLE marks(user, room, mark, PRIMARY KEY(user, room));
INSERT INTO marks SELECT n, 0, -n FROM numbered;
CREATE TABLE scores(id INTEGER PRIMARY KEY, user, points);
INSERT INTO scores SELECT n, n / 2, 100 FROM numbered;
CREATE INDEX by_user ON scores(user, points);
CREATE TABLE stock(id INTEGER PRIMARY KEY, n);
INSERT INTO stock SELECT n, n FROM numbered;
CREATE INDEX by_amount ON stock(n);
CREATE TABLE clicks(user, at, PRIMARY KEY(user, at));
INSERT INTO clicks SELECT 0, n * 2 FROM numbered;
CREATE TRIGGER flood AFTER INSERT ON clicks BEGIN
    SELECT raise(ABORT, 'flood') FROM clicks AS later
    WHERE user = new.user AND at BETWEEN new.at AND new.at + 9 AND 8 < (
        SELECT count(*) FROM clicks WHERE user = new.user AND at BETWEEN later.at - 9 AND later.at
    );
END;
CREATE TABLE folders(id INTEGER PRIMARY KEY, parent);
INSERT INTO folders SELECT n, iif(n, n / 8, NULL) FROM numbered;
CREATE INDEX by_parent ON folders(parent);
CREATE TRIGGER cycle AFTER INSERT ON folders BEGIN
    SELECT raise(ABORT, 'cycle') WHERE new.id IN (
        WITH above(id) AS (SELECT new.parent UNION SELECT parent FROM above JOIN folders USING(id))
        SELECT id FROM above
    );
END;
"""
_HAS_PREFIX = "BETWEEN ?1 AND ?1 || char(1114111)"
_MARKED = "marks JOIN messages USING(room) WHERE user = ?"
_RANKED = "user FROM scores GROUP BY user ORDER BY 1 DESC, 2 LIMIT 5"
CALLS: dict[str, tuple[tuple[int | str, ...], str]] = {
    "job": ((5,), "SELECT priority FROM jobs WHERE id = ?"),
    "next_jobs": (
        (),
        "SELECT due, id FROM jobs WHERE done = 0 AND due NOT NULL ORDER BY 1, 2 LIMIT 5",
    ),
    "last_jobs": ((), "SELECT due, id FROM jobs ORDER BY 1 DESC, 2 LIMIT 5"),
    "undated_first": ((), "SELECT due, id FROM jobs ORDER BY 1, 2 LIMIT 5"),
    "urgent": ((), "SELECT priority, id FROM jobs ORDER BY 1 DESC, 2 LIMIT 5"),
    "agenda": ((), "SELECT priority, due, id FROM jobs ORDER BY 1, 2 DESC, 3 LIMIT 5"),
    "open_first": ((), "SELECT done, id FROM jobs ORDER BY 1, 2 LIMIT 5"),
    "overdue": ((9,), "SELECT id FROM jobs WHERE due < ?"),
    "log_in": (("customer 7.",), "SELECT id FROM users WHERE lower(name) = ?"),
    "by_prefix": (("Customer 0",), f"SELECT id FROM users WHERE name {_HAS_PREFIX}"),
    "in_any_case": (("customer 0",), f"SELECT id FROM users WHERE lower(name) {_HAS_PREFIX}"),
    "complete": (
        ("Customer 7",),
        f"SELECT name FROM users WHERE name {_HAS_PREFIX} ORDER BY 1 LIMIT 5",
    ),
    "names_after": (("Customer 7",), "SELECT name FROM users WHERE name > ? ORDER BY 1 LIMIT 5"),
    "latest": ((0,), "SELECT at, id FROM messages WHERE room = ? ORDER BY 1 DESC LIMIT 5"),
    "unread": ((9,), f"SELECT count(*) FROM {_MARKED} AND at > mark"),
    "seen": ((9,), f"SELECT at, id FROM {_MARKED} AND at <= mark ORDER BY 1 DESC LIMIT 5"),
    "has_history": (
        (9,),
        "SELECT room FROM marks WHERE user = ? AND "
        "EXISTS(SELECT 1 FROM messages WHERE room = marks.room AND at < mark)",
    ),
    "was_active": ((-(10**9), 0), "SELECT 1 FROM messages WHERE ? <= at AND at < ? LIMIT 1"),
    "last_time": ((1,), "SELECT max(at) FROM messages WHERE room = ?"),
    "read": ((3, 0), "REPLACE INTO marks VALUES(?, 0, ?)"),
    "records": ((), f"SELECT max(points), {_RANKED}"),
    "leaders": ((), f"SELECT sum(points), {_RANKED}"),
    "points": ((3,), "SELECT sum(points) FROM scores WHERE user = ?"),
    "scarce": ((), "SELECT id FROM stock WHERE n < 5"),
    "unlisted": ((-1,), "SELECT ?1 WHERE NOT EXISTS(SELECT 1 FROM stock WHERE id = ?1)"),
    "click": ((0, 51), "REPLACE INTO clicks VALUES(?, ?)"),
    "children": ((3,), "SELECT id FROM folders WHERE parent = ?"),
    "ancestors": (
        (90,),
        "WITH above(id) AS (SELECT ?1 UNION SELECT parent FROM above JOIN folders USING(id)) "
        "SELECT id FROM above WHERE id != ?1",
    ),
    "create": ((-1, 90), "REPLACE INTO folders VALUES(?, ?)"),
    "move": ((2, 90), "REPLACE INTO folders VALUES(?, ?)"),
}
"""The arguments of each call, and its statement."""


def filled_database(rows: int) -> sqlite3.Connection:
    """Return a database in memory whose tables have so many rows."""
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE numbered(n)")
    database.executemany("INSERT INTO numbered VALUES(?)", zip(range(rows)))
    database.executescript(SCHEMA)
    return database
