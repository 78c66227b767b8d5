"""Tests the DB-API and the SQLAlchemy dialect of pinotdb, Pinot's Python client."""
import pinotdb
from sqlalchemy import MetaData, Table, create_engine, func, inspect, select, text

from cluster import BROKER, CONTROLLER, PASSWORD, T

conn = pinotdb.connect(host="127.0.0.1", port=int(BROKER), path="/query/sql", scheme="http", username="admin", password=PASSWORD)


def query(sql, options=""):
    cur = conn.cursor()
    cur.execute(sql, queryOptions=options)
    return cur


n = query("SELECT COUNT(*) FROM web_transactions").fetchone()[0]
assert n > 100, n

cur = query("SELECT department, COUNT(*) AS n, SUM(price) FROM web_transactions GROUP BY department ORDER BY n DESC LIMIT 3")
names, rows = [d[0] for d in cur.description], cur.fetchall()
assert names[:2] == ["department", "n"] and len(rows) == 3 and rows[0][1] >= rows[1][1], (names, rows)
assert len(query("SELECT * FROM web_transactions").fetchall()) == 10
assert len(query("SELECT * FROM web_transactions LIMIT 25", "timeoutMs=5000;useMultistageEngine=true").fetchall()) == 25
one = "SELECT price FROM web_transactions WHERE department = %(d)s LIMIT 1"
cur = conn.cursor()
cur.execute(one, {"d": rows[0][0]})
assert len(cur.fetchall()) == 1
try:
    query("SELECT depatment FROM web_transactions")
    raise SystemExit("an unknown column was accepted")
except pinotdb.exceptions.DatabaseError as e:
    assert "depatment" in str(e), e

engine = create_engine(f"pinot://admin:{PASSWORD}@127.0.0.1:{BROKER}/query/sql?controller=http://127.0.0.1:{CONTROLLER}/")
tables = inspect(engine).get_table_names()
assert "web_transactions" in tables, tables
columns = {c["name"] for c in inspect(engine).get_columns("web_transactions")}
assert {"department", "price"} <= columns, columns
with engine.connect() as c:
    got = c.execute(text("SELECT COUNT(*) FROM web_transactions")).scalar()
    assert got >= n, (got, n)
    t = Table(T, MetaData(), autoload_with=engine)
    dear = select(t.c.department, func.min(t.c.price).label("least")).where(t.c.price > 100).group_by(t.c.department).order_by(t.c.department).limit(2)
    got = c.execute(dear).all()
    assert len(got) == 2 and got[0].department < got[1].department and got[0].least > 100, got
print(f"pinotdb ok: {n} rows, {len(columns)} columns")
