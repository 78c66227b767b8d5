"""superset.py PORT: runs the queries of Superset's PostgreSQL engine spec and prints the results.

The output should be identical for Alluvium and PostgreSQL.
"""
import datetime
import pathlib
import sys
import threading
import time

import psycopg2
import sqlalchemy as sa

sys.path.append(str(pathlib.Path(__file__).parent.parent))
import superset_alone  # noqa: E402, F401
from superset.db_engine_specs.postgres import PostgresEngineSpec as Spec  # noqa: E402


class Table:
    table, schema, catalog = "super", "public", None


class Query:
    schema, catalog, extra = "public", None, {}


def connect():
    url = f"postgresql+psycopg2://admin:secret@127.0.0.1:{sys.argv[1]}/alluvium"
    return sa.create_engine(url, isolation_level="AUTOCOMMIT")


def ask(cursor, what, sql):
    """Prints the first rows of a query, or its error."""
    try:
        cursor.execute(sql)
        print(what, cursor.fetchmany(3))
    except Exception as e:
        print(what, type(e).__name__, str(e).splitlines()[0])


def metadata(engine):
    inspector = sa.inspect(engine)
    print("tables", "super" in Spec.get_table_names(None, inspector, "public"))
    print("views", "super_names" in Spec.get_view_names(None, inspector, "public"))
    print("columns", [(c["column_name"], str(c["type"])) for c in Spec.get_columns(inspector, Table)])
    print("indexes", Spec.get_indexes(None, inspector, Table))
    print("comment", Spec.get_table_comment(inspector, Table))
    print("key", inspector.get_pk_constraint("super", "public"))


def queries(cursor):
    for grain, expression in Spec.get_time_grain_expressions().items():
        for column in ("at", "zoned", "day"):
            at = expression.replace("{col}", column)
            ask(cursor, f"{grain} of {column}", f'SELECT {at} AS __timestamp, sum(price) AS "SUM(price)" FROM super GROUP BY {at} ORDER BY 1 LIMIT 10000')
    ask(cursor, "epoch", f"SELECT {Spec.epoch_to_dttm().replace('{col}', 'id')} FROM super ORDER BY id")
    for kind in ("DATE", "TIMESTAMP"):
        since = Spec.convert_dttm(kind, datetime.datetime(2024, 2, 1, 0, 5))
        ask(cursor, kind, f"SELECT count(*) FROM super WHERE at >= {since}")
    for statement in Spec.get_prequeries(None, None, "public"):
        ask(cursor, statement, statement + "; SELECT current_schema()")
    print("cost", sorted(Spec.estimate_statement_cost(None, "SELECT name, sum(price) FROM super GROUP BY 1", cursor)))


def cancel(engine, cursor):
    """Terminates a query and its session from another connection, like Superset's Stop button."""
    backend, ended = Spec.get_cancel_query_id(cursor, Query), []

    def run():
        try:
            cursor.execute("SELECT count(*) FROM super a, super b, super c, super d WHERE a.id + b.id + c.id + d.id = 7")
        except Exception as e:
            ended.append(isinstance(e, psycopg2.OperationalError))

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    while not ended and thread.is_alive():
        time.sleep(0.2)
        Spec.cancel_query(engine.raw_connection().cursor(), Query, backend)
    ask(cursor, f"stopped {ended}, closed {cursor.connection.closed > 0}", "SELECT 1")


engine = connect()
with engine.connect() as c:
    for statement in (
        "CREATE TABLE super (id int PRIMARY KEY, at timestamp, zoned timestamptz, day date, name varchar(20), price numeric(10,2), x float8, j json)",
        """INSERT INTO super SELECT g, timestamp '2024-01-31 23:59:58' + g * interval '7 seconds', timestamptz '2024-01-31 23:59:58Z' + g * interval '1 hour',
             date '2024-01-01' + g, 'n' || g, g, g, '{}' FROM generate_series(1, 500) g""",
        "CREATE INDEX super_name ON super (name)",
        "CREATE VIEW super_names AS SELECT id, name FROM super",
    ):
        c.execute(sa.text(statement))
metadata(engine)
raw = engine.raw_connection()
queries(raw.cursor())
cancel(engine, raw.cursor())
raw.invalidate()  # the session is gone, so the pool must not try to roll it back
with engine.connect() as c:
    c.execute(sa.text("DROP VIEW super_names"))
    c.execute(sa.text("DROP TABLE super"))
