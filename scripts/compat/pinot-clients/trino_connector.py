"""Tests Trino's Pinot connector by comparing each query with the same rows in Trino's memory connector."""
import datetime
import json
import os
import time
import urllib.request

from cluster import PASSWORD, T, call, count, eventually, load, query, table_of

TRINO = f"http://127.0.0.1:{os.environ['TRINO']}"
EPOCH = datetime.datetime(1970, 1, 1)


class Failed(Exception):
    pass


def trino(sql, catalog="pinot"):
    headers = {"X-Trino-User": "check", "X-Trino-Catalog": catalog, "X-Trino-Schema": "default", "X-Trino-Time-Zone": "UTC"}
    request, rows = urllib.request.Request(TRINO + "/v1/statement", sql.encode(), headers), []
    while True:
        with urllib.request.urlopen(request, timeout=120) as res:
            page = json.load(res)
        if "error" in page:
            raise Failed(page["error"]["message"])
        rows += page.get("data", [])
        if "nextUri" not in page:
            return rows
        request = urllib.request.Request(page["nextUri"], headers=headers)


def refusal(sql, catalog="pinot"):
    try:
        return f"no refusal: {trino(sql, catalog)}"
    except Failed as e:
        return str(e)


def started():
    try:
        return trino("SELECT count(*) FROM system.runtime.nodes WHERE state = 'active'") == [[1]]
    except (OSError, Failed):
        time.sleep(2)  # rejected queries slow Trino's startup
        return False


def moment(millis):
    return (EPOCH + datetime.timedelta(milliseconds=millis)).isoformat(" ", "milliseconds")


def quoted(text):
    return "'" + str(text).replace("'", "''") + "'"


# Maps each Pinot type to its Trino type and a literal formatter.
TYPES = {
    "INT": ("integer", str), "LONG": ("bigint", str), "FLOAT": ("real", lambda v: f"REAL '{v}'"), "DOUBLE": ("double", lambda v: f"DOUBLE '{v}'"),
    "BOOLEAN": ("boolean", str), "STRING": ("varchar", quoted), "BYTES": ("varbinary", lambda v: f"X'{v}'"),
    "JSON": ("json", lambda v: "JSON " + quoted(json.dumps(v))), "TIMESTAMP": ("timestamp(3)", lambda v: f"TIMESTAMP '{moment(v)}'"),
}
COLUMNS = {
    "id": ("INT", lambda i: i), "shopName": ("STRING", lambda i: ["Oslo", "Rome", "L'Aquila", "Łódź", ""][i % 5]),
    "big": ("LONG", lambda i: 2**53 + i if i == 7 else i * 1000), "qty": ("INT", lambda i: i % 7 - 2), "ratio": ("FLOAT", lambda i: i / 10), "amount": ("DOUBLE", lambda i: i * 1.25),
    "paid": ("BOOLEAN", lambda i: i % 3 == 0), "code": ("BYTES", lambda i: f"{i % 4:02x}ff"), "doc": ("JSON", lambda i: {"n": i % 3, "s": ["x"]}),
    "sold": ("TIMESTAMP", lambda i: 1709249400000 + i * 3600_250),
    "tags": ("STRING[]", lambda i: ["a", f"t{i % 3}"]), "ints": ("INT[]", lambda i: [i, -i]), "longs": ("LONG[]", lambda i: [2**40 + i]),
    "floats": ("FLOAT[]", lambda i: [i / 4, 1.1]), "doubles": ("DOUBLE[]", lambda i: [i / 3]),
}
ROWS = [{name: value(i) for name, (_, value) in COLUMNS.items()} for i in range(40)]


def trino_type(kind):
    return f"array({trino_type(kind[:-2])})" if kind.endswith("[]") else TYPES[kind][0]


def literal(kind, v):
    text = f"ARRAY[{', '.join(literal(kind[:-2], e) for e in v)}]" if kind.endswith("[]") else TYPES[kind][1](v)
    return f"CAST({text} AS {trino_type(kind)})"


VALUES = "(VALUES " + ", ".join("(" + ", ".join(literal(COLUMNS[c][0], v) for c, v in row.items()) + ")" for row in ROWS) + f") AS v({', '.join(COLUMNS)})"
checked, wrong = 0, []


def expect(sql, want):
    global checked
    checked += 1
    try:
        got = trino(sql)
    except Failed as e:
        wrong.append(f"{sql}\n  {str(e)[:300]}")
        return
    if sorted(got, key=json.dumps) != sorted(want, key=json.dumps):
        wrong.append(f"{sql}\n  got  {got}\n  want {want}")


def same(sql, twin=None, empty=False):
    want = trino(twin or sql, "memory")
    assert bool(want) != empty, sql
    expect(sql, want)


def pushed(sql):
    same(sql)
    plan = trino("EXPLAIN " + sql)[0][0]
    if "Aggregate[" in plan:
        wrong.append(f"{sql}\n  is not pushed down")


def passed(pinot, twin):
    """Checks a passthrough query (Trino's "dynamic table"): Pinot SQL used as a table name."""
    same(f'SELECT * FROM "{pinot}"', twin)


table_of({"schemaName": "Sales", "dimensionFieldSpecs": [
    {"name": name, "dataType": kind.removesuffix("[]"), "singleValueField": not kind.endswith("[]")} for name, (kind, _) in COLUMNS.items()]}, ROWS)
table_of({"schemaName": "gaps", "dimensionFieldSpecs": [{"name": "id", "dataType": "INT"}, {"name": "who", "dataType": "STRING"}],
          "metricFieldSpecs": [{"name": "n", "dataType": "LONG"}]}, [{"id": 1}, {"id": 2, "who": "ann", "n": 4}])
# Make the demo's table hybrid by adding an OFFLINE table with rows that predate the stream.
call("POST", "/tables", {"tableName": T, "tableType": "OFFLINE", "segmentsConfig": {"timeColumnName": "arrivalTime", "replication": "1"}, "tenants": {}, "tableIndexConfig": {}})
load(T, [{"campaign": "archive", "price": i, "arrivalTime": 1700000000000 + i} for i in range(5)])
call("POST", f"/tables/{T}/pauseConsumption")
eventually("the stream stands still", lambda: not call("GET", f"/tables/{T}/pauseStatus")["consumingSegments"])
eventually("both halves answer", lambda: count() == count(T + "_REALTIME") + 5)
for statement in f"CREATE USER reader PASSWORD '{PASSWORD}'", "GRANT SELECT ON gaps TO reader":
    assert not query(statement, "dialect=postgres")["exceptions"], statement
eventually("Trino has started", started, 600)
trino(f"CREATE TABLE sales AS SELECT * FROM {VALUES}", "memory")

expect("SHOW TABLES", [["gaps"], ["sales"], [T]])
expect("SELECT column_name, data_type FROM information_schema.columns WHERE table_name = 'sales'", [[c.lower(), trino_type(kind)] for c, (kind, _) in COLUMNS.items()])
assert len(trino("DESCRIBE sales")) == len(COLUMNS)
for column in COLUMNS:
    same(f"SELECT id, {column} FROM sales LIMIT 100")
expect("SELECT id, who, n FROM gaps LIMIT 100", [[1, "null", 0], [2, "ann", 4]])

for condition in [
    "id = 3", "id <> 3", "id IN (1, 5, 99)", "id NOT IN (1, 5)", "id BETWEEN 3 AND 6 OR id > 37", "qty < 0", "big = 9007199254740999", "big > 9007199254740998",
    "shopname IN ('Łódź', '')", "shopname > 'Oslo'", "ratio = REAL '1.1'", "ratio > REAL '3.3'", "ratio IN (REAL '0.1', REAL '0.7')",
    "amount <= 2.5", "paid", "NOT paid", "code = X'01ff'", "code IN (X'00ff', X'03ff')", "code > X'01ff'", "sold = TIMESTAMP '2024-03-01 00:30:00.250'",
    "sold >= TIMESTAMP '2024-03-01 05:00:00' AND sold < TIMESTAMP '2024-03-02'", "sold IN (TIMESTAMP '2024-02-29 23:30:00', TIMESTAMP '2024-03-01 01:30:00.5')",
    "CAST(sold AS date) = DATE '2024-03-02'", "id > 100",
]:
    same(f"SELECT id FROM sales WHERE {condition} LIMIT 100", empty=condition == "id > 100")

for sql in [
    "SELECT count(*) FROM sales", "SELECT count(*), min(id), max(id), sum(amount), avg(amount), min(ratio), max(ratio), max(amount) FROM sales",
    "SELECT min(big), max(big), sum(big), avg(big) FROM sales WHERE id <> 7", "SELECT count(*), min(id), max(amount), sum(big), avg(big) FROM sales WHERE id > 100",
    "SELECT shopname, count(*), sum(amount) FROM sales WHERE id > 2 GROUP BY shopname", "SELECT paid, code, max(id) FROM sales GROUP BY paid, code",
    "SELECT sold, ratio, count(*) FROM sales GROUP BY sold, ratio", "SELECT paid, count(DISTINCT qty) FROM sales GROUP BY paid",
    "SELECT approx_distinct(qty) FROM sales", "SELECT DISTINCT shopname, paid FROM sales", "SELECT shopname, sum(amount) FROM sales GROUP BY shopname HAVING sum(amount) > 190",
]:
    pushed(sql)
for sql in [
    "SELECT count(*) FROM (SELECT id FROM sales LIMIT 17)", "SELECT count(*) FROM (SELECT DISTINCT qty FROM sales LIMIT 4)",
    "SELECT count(*) FROM sales GROUP BY shopname", "SELECT count(DISTINCT shopname) FROM sales", "SELECT 1 FROM sales WHERE id < 3 LIMIT 100",
]:
    same(sql)
# Operations that are not pushed down need raw rows, which Trino requests from a broker only with a LIMIT.
for sql in [
    "SELECT id FROM {} ORDER BY amount DESC LIMIT 3", "SELECT t, count(*) FROM {}, UNNEST(tags) u(t) GROUP BY t", "SELECT min(shopname), max(sold), sum(qty) FROM {}",
    "SELECT a.id, b.id FROM {0} a JOIN {0} b ON a.id = b.qty WHERE b.paid", "SELECT id FROM {} WHERE shopname LIKE '%m%' AND json_extract_scalar(doc, '$.n') = '2'",
]:
    same(sql.format("(SELECT * FROM sales LIMIT 1000)"))

# A passthrough query is written as a table name, so Trino converts it to lower case.
same('SELECT id, tags, code, sold, doc FROM "SELECT * FROM sales WHERE id = 4"', "SELECT id, tags, code, sold, doc FROM sales WHERE id = 4")
passed("SELECT id FROM sales ORDER BY id DESC", "SELECT id FROM sales WHERE id >= 30")  # Pinot applies a default LIMIT 10
passed("SELECT id FROM sales ORDER BY id LIMIT 3, 2", "SELECT id FROM sales WHERE id IN (3, 4)")
passed("SELECT id FROM sales WHERE tags = 't1' AND (qty BETWEEN 0 AND 2 OR shopName IN ('')) LIMIT 50",
       "SELECT id FROM sales WHERE contains(tags, 't1') AND (qty BETWEEN 0 AND 2 OR shopname = '')")
passed("SELECT id FROM sales WHERE regexp_like(shopName, 'ome$') AND id NOT IN (1) AND id > qty LIMIT 50", "SELECT id FROM sales WHERE shopname = 'Rome' AND id > 1")
passed("""SELECT id FROM sales WHERE json_match(doc, '""$.n"" = 2') LIMIT 50""", "SELECT id FROM sales WHERE id % 3 = 2")
passed("SELECT id FROM sales WHERE code = '01ff' AND paid = 'true' AND sold > '2024-03-01 00:00:00' LIMIT 50", "SELECT id FROM sales WHERE code = X'01ff' AND paid")
passed("SELECT id + 1, amount * 2 AS twice, qty - id, amount / 5 FROM sales WHERE id = 4", "SELECT 5e0, 10e0, -2e0, 1e0")
passed("SELECT upper(shopName), concat(shopName, 'x', '-'), length(shopName) FROM sales WHERE id = 1", "SELECT 'ROME', 'Rome-x', 4")
passed("SELECT CASE WHEN id > 1 AND qty < 1 THEN 'few' ELSE 'other' END AS k FROM sales WHERE id < 4", "SELECT * FROM (VALUES 'other', 'other', 'few', 'other')")
passed("SELECT CASE WHEN id = 1 THEN 'one' WHEN id = 2 THEN 'two' ELSE 'other' END AS k FROM sales WHERE id < 3", "SELECT * FROM (VALUES 'other', 'one', 'two')")
passed("SELECT datetrunc('DAY', big), timeconvert(big, 'MILLISECONDS', 'SECONDS'), datetimeconvert(big, '1:MILLISECONDS:EPOCH', '1:SECONDS:EPOCH', '10:SECONDS') FROM sales WHERE id = 25", "SELECT 0, 25, 20")
passed("SELECT jsonextractscalar(doc, '$.n', 'INT', 0), CAST(amount AS LONG), arraylength(tags) FROM sales WHERE id = 5", "SELECT 2, 6, 2")
passed("SELECT shopName, count(*), sum(amount), max(id) FROM sales GROUP BY shopName ORDER BY max(id) DESC LIMIT 2",
       "SELECT shopname, count(*), sum(amount), max(id) * 1e0 FROM sales GROUP BY 1 ORDER BY 4 DESC LIMIT 2")
passed("SELECT paid, sum(qty) AS total FROM sales GROUP BY paid HAVING sum(qty) > 15", "SELECT paid, sum(qty) * 1e0 FROM sales GROUP BY paid HAVING sum(qty) > 15")
passed("SELECT distinctcount(qty), distinctcounthll(shopName), percentile(id, 50), minmaxrange(id), summv(ints), countmv(tags) FROM sales", "SELECT 7, 5, 20e0, 39e0, 0e0, 80")
passed("SELECT sum(amount) / count(*), max(id) - min(id) AS width FROM sales", "SELECT avg(amount), 39e0 FROM sales")
same('SELECT id FROM "SELECT id, paid FROM sales LIMIT 100" WHERE paid AND id > 30', "SELECT id FROM sales WHERE paid AND id > 30")

expect(f"SELECT count(*) FROM {T}", [[count()]])
expect(f"SELECT campaign, count(*) FROM {T} GROUP BY campaign", query(f"SELECT campaign, count(*) FROM {T} GROUP BY campaign LIMIT 1000")["resultTable"]["rows"])
expect(f"SELECT price FROM {T} WHERE arrivaltime < TIMESTAMP '2024-01-01' LIMIT 100", [[i] for i in range(5)])
expect(f'SELECT * FROM "SELECT count(*) FROM {T}_OFFLINE"', [[5]])
expect(f'SELECT * FROM "SELECT count(*) FROM {T}_REALTIME"', [[count() - 5]])

assert trino("SELECT count(*) FROM gaps", "limited") == [[2]]
for why, want in [
    (refusal("SELECT count(*) FROM sales", "limited"), "permission denied"), (refusal("SHOW TABLES", "stranger"), "401"),
    (refusal("SELECT id FROM sales"), "cannot be pushed"),
]:
    if want not in why:
        wrong.append(f"{why}\n  lacks {want}")
if wrong:
    raise SystemExit("\n".join(wrong))
print(f"Trino ok: {checked} queries")
