"""Helpers for accessing the cluster that scripts/compat/pinot-clients.sh starts."""
import base64
import json
import os
import time
import urllib.error
import urllib.request

CONTROLLER, BROKER, PASSWORD = os.environ["CONTROLLER"], os.environ["BROKER"], os.environ["PASSWORD"]
controller, broker = f"http://127.0.0.1:{CONTROLLER}", f"http://127.0.0.1:{BROKER}"
LOGIN = "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
T = "web_transactions"


def call(method, path, body=None, kind="application/json", base=controller, want=200):
    if body is not None and not isinstance(body, bytes):
        body = json.dumps(body).encode()
    req = urllib.request.Request(base + path, body, {"Content-Type": kind, "Authorization": LOGIN}, method=method)
    try:
        with urllib.request.urlopen(req, timeout=60) as res:
            status, raw = res.status, res.read()
    except urllib.error.HTTPError as e:
        status, raw = e.code, e.read()
    assert status == want, f"{method} {path}: {status} {raw[:500]}"
    try:
        return json.loads(raw)
    except ValueError:
        return raw


def query(sql, options=""):
    return call("POST", "/query/sql", {"sql": sql, "queryOptions": options}, base=broker)


def count(table=T):
    answer = query(f"SELECT COUNT(*) FROM {table}")
    assert not answer["exceptions"], answer["exceptions"]
    return answer["resultTable"]["rows"][0][0]


def eventually(what, f, seconds=60):
    end = time.time() + seconds
    while time.time() < end:
        if (got := f()):
            return got
        time.sleep(0.1)
    raise SystemExit(f"not within {seconds} s: {what}")


def load(name, rows):
    lines = "\n".join(map(json.dumps, rows))
    form = f'--x\r\nContent-Disposition: form-data; name="file"; filename="rows.json"\r\n\r\n{lines}\r\n--x--\r\n'
    call("POST", f"/ingestFromFile?tableNameWithType={name}_OFFLINE", form.encode(), "multipart/form-data; boundary=x")


def table_of(schema, rows):
    """Creates an OFFLINE table and waits until its rows are loaded."""
    name = schema["schemaName"]
    config = {"tableName": name, "tableType": "OFFLINE", "segmentsConfig": {"replication": "1"}, "tenants": {}, "tableIndexConfig": {}}
    call("POST", "/tableConfigs", {"tableName": name, "schema": schema, "offline": config})
    load(name, rows)
    eventually(f"{name} has its rows", lambda: query(f"SELECT COUNT(*) FROM {name}").get("resultTable", {}).get("rows") == [[len(rows)]])


def ready():
    try:
        return count() > 100
    except (OSError, AssertionError):
        return False


if __name__ == "__main__":
    eventually("the demo has rows", ready)
