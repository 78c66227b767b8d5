"""Tests Superset's Pinot engine spec over pinotdb. Compares every time grain and time column type,
on both Pinot engines, with results computed in Python.
"""
import pathlib
import sys

import pinotdb.sqlalchemy  # noqa: F401 (import before superset_alone stubs out its dependencies)
import sqlalchemy as sa

from cluster import BROKER, CONTROLLER, PASSWORD
from grains import GRAINS, TIMES, make_table, millis, point, wanted

sys.path.append(str(pathlib.Path(__file__).parent.parent))
import superset_alone  # noqa: E402, F401
from superset.db_engine_specs.pinot import PinotEngineSpec as Spec  # noqa: E402


def series(connection, expression):
    """Queries as a chart does, repeating expressions because the engine spec disallows aliases."""
    sql = f'SELECT {expression}, sum(n) AS "SUM(n)" FROM grains WHERE ms >= 0 GROUP BY {expression} ORDER BY sum(n) DESC LIMIT 10000'
    return {point(at): n for at, n in connection.exec_driver_sql(sql)}


make_table()
grains, asked = Spec.get_time_grain_expressions(), 0
assert set(grains) == set(GRAINS), grains
for path, args in ("query/sql", {}), ("query", {"use_multistage_engine": "true"}):
    engine = sa.create_engine(f"pinot://admin:{PASSWORD}@127.0.0.1:{BROKER}/{path}?controller=http://127.0.0.1:{CONTROLLER}/", connect_args=args)
    inspector = sa.inspect(engine)
    assert "grains" in Spec.get_table_names(None, inspector, "default")
    columns = {c["name"]: Spec.column_datatype_to_string(c["type"]() if isinstance(c["type"], type) else c["type"], engine.dialect) for c in inspector.get_columns("grains")}
    assert columns["ts"] == "TIMESTAMP" and len(columns) == 4, columns
    with engine.connect() as connection:
        for grain, expression in grains.items():
            want = wanted(grain)
            for column in "ts", "ms", Spec.epoch_ms_to_dttm().replace("{col}", "ms"):
                got, asked = series(connection, expression.replace("{col}", column)), asked + 1
                assert got == want, (grain, column, sorted(set(got.items()) ^ set(want.items()))[:4])
        last = connection.exec_driver_sql(f"SELECT max({Spec.epoch_to_dttm().replace('{col}', 'sec')}) FROM grains").scalar()
        assert last == millis(TIMES[-1]) // 1000, last
print(f"Superset ok: {len(grains)} time grains, {asked} series")
