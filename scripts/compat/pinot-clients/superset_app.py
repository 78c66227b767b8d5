"""Tests Superset through its REST API: a database, datasets, charts with each time grain, filters
and SQL Lab.
"""
import datetime
import os
import pathlib
import secrets
import sys

from cluster import BROKER, CONTROLLER, PASSWORD, T
from grains import GRAINS, TIMES, make_table, millis, point, wanted

home = pathlib.Path(sys.argv[1])
home.mkdir(exist_ok=True)
(home / "config.py").write_text(f"SECRET_KEY = {secrets.token_hex()!r}\nWTF_CSRF_ENABLED = False\nTALISMAN_ENABLED = False\nLOG_LEVEL = 'ERROR'\n")
os.environ.update(SUPERSET_HOME=str(home), SUPERSET_CONFIG_PATH=str(home / "config.py"))

from superset.app import create_app  # noqa: E402
from superset.extensions import appbuilder, db  # noqa: E402

app = create_app()
with app.app_context():
    appbuilder.sm.user_model.metadata.create_all(db.engine)  # its migrations would take minutes
    appbuilder.add_permissions(update_perms=True)
    appbuilder.sm.sync_role_definitions()
    appbuilder.sm.add_user("admin", "admin", "admin", "admin@example.org", appbuilder.sm.find_role("Admin"), PASSWORD)
client, login = app.test_client(), {}


def api(method, path, body=None):
    res = client.open("/api/v1" + path, method=method, json=body, headers=login)
    assert res.status_code in (200, 201), f"{method} {path} {body}: {res.status_code} {res.text[:800]}"
    return res.json


def chart(dataset, **query):
    return api("POST", "/chart/data", {"datasource": {"id": dataset, "type": "table"}, "queries": [{"row_limit": 10000, **query}]})["result"][0]["data"]


def axis(column, grain):
    return {"columnType": "BASE_AXIS", "expressionType": "SQL", "label": column, "sqlExpression": column, "timeGrain": grain}


def metric(aggregate, column):
    return {"expressionType": "SIMPLE", "aggregate": aggregate, "column": {"column_name": column}, "label": f"{aggregate}({column})"}


def since(column, start):
    return {"col": column, "op": "TEMPORAL_RANGE", "val": f"{start.isoformat()} : "}


make_table()
login["Authorization"] = "Bearer " + api("POST", "/security/login", {"username": "admin", "password": PASSWORD, "provider": "db"})["access_token"]
charts, start, total = 0, datetime.datetime(2024, 1, 2), metric("SUM", "n")
for engine, path, extra in ("single", "query/sql", "{}"), ("multi", "query", '{"engine_params": {"connect_args": {"use_multistage_engine": "true"}}}'):
    where = {"database_name": engine, "extra": extra, "sqlalchemy_uri": f"pinot://admin:{PASSWORD}@127.0.0.1:{BROKER}/{path}?controller=http://127.0.0.1:{CONTROLLER}/"}
    api("POST", "/database/test_connection/", where)
    database = api("POST", "/database/", where)["id"]
    assert "grains" in [t["value"] for t in api("GET", f"/database/{database}/tables/?q=(schema_name:default)")["result"]]
    dataset = api("POST", "/dataset/", {"database": database, "schema": "default", "table_name": "grains"})["id"]
    formats = {"ts": None, "ms": "epoch_ms", "sec": "epoch_s"}
    api("PUT", f"/dataset/{dataset}", {"columns": [
        {"id": c["id"], "column_name": c["column_name"], "is_dttm": c["column_name"] in formats, "python_date_format": formats.get(c["column_name"])}
        for c in api("GET", f"/dataset/{dataset}")["result"]["columns"]]})

    for grain in filter(None, GRAINS):
        for column in "ts", "ms":
            rows = chart(dataset, columns=[axis(column, grain)], metrics=[total], filters=[since(column, start)], orderby=[[total, False]])
            got, charts = {point(r[column]): r["SUM(n)"] for r in rows}, charts + 1
            assert got == wanted(grain, start), (engine, grain, column, rows[:3])
    later = [i for i, t in enumerate(TIMES) if t >= start]
    got = chart(dataset, metrics=["count", metric("COUNT_DISTINCT", "n"), metric("AVG", "n")], filters=[since("sec", start)])
    assert got == [{"count": len(later), "COUNT_DISTINCT(n)": len(later), "AVG(n)": sum(later) / len(later)}], got
    got = chart(dataset, columns=["n", "ts"], filters=[{"col": "n", "op": "IN", "val": [3, 5]}], orderby=[["n", False]])
    assert got == [{"n": i, "ts": millis(TIMES[i])} for i in (5, 3)], got

    demo = api("POST", "/dataset/", {"database": database, "schema": "default", "table_name": T})["id"]
    campaigns = api("GET", f"/datasource/table/{demo}/column/campaign/values/")["result"]
    price = metric("SUM", "price")
    rows = chart(demo, columns=[axis("arrivalTime", "P1D"), "campaign"], metrics=[price], series_columns=["campaign"], series_limit=2, series_limit_metric=price,
                 filters=[{"col": "color", "op": "IS NOT NULL"}, {"col": "department", "op": "LIKE", "val": "%"}])
    assert len(top := {r["campaign"] for r in rows}) == 2 and top < set(campaigns), (rows, campaigns)

    lab = api("POST", "/sqllab/execute/", {"database_id": database, "schema": "default", "queryLimit": 50, "sql": "SELECT n, DATETRUNC('DAY', ms) AS d FROM grains ORDER BY n"})
    assert [r["n"] for r in lab["data"]] == list(range(50)), lab
    own = api("POST", "/dataset/", {"database": database, "schema": "default", "table_name": "few", "sql": "SELECT n, ts FROM grains WHERE n < 20"})["id"]
    assert chart(own, metrics=[total]) == [{"SUM(n)": sum(range(20))}]
print(f"Superset's application ok: {charts} charts of time grains")
