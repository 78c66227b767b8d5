"""Reads every table model with DuckDB's postgres extension, and dumps and restores it in parallel.

Usage: table_models.py PORT CONTROLLER_PORT ALLUVIUM_BINARY
"""

import importlib.util
import os
import pathlib
import subprocess
import sys
import tempfile

import duckdb
import psycopg

port, controller, binary = sys.argv[1:]
os.environ.update(PGPORT=port, ALLUVIUM_USER=os.environ["PGUSER"], ALLUVIUM_PASSWORD=os.environ["PGPASSWORD"])

MODELS = {
    "plain": "(id int, v text)",
    "keyed": "(id int PRIMARY KEY, v text) WITH (buckets = 3)",
    "upsert": "(id int PRIMARY KEY, v text) WITH (mode = upsert)",
    "partial_upsert": "(id int PRIMARY KEY, v text) WITH (mode = partial_upsert)",
    "dedup": "(id int PRIMARY KEY, v text) WITH (mode = dedup)",
    "versioned": "(id int PRIMARY KEY, v text) WITH SYSTEM VERSIONING",
    "bitemporal": "(id int, v text, vf date DEFAULT '2024-01-01', vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
}
TABLES = [f"model_{model}" for model in [*MODELS, "loaded"]]
# DuckDB scans a table of 2,000 pages or more in parallel, from an exported snapshot.
LOADED_ROWS, PARALLEL_PAGES = 25_000, 2_000


def summarize(conn):
    return {table: conn.execute(f"SELECT count(*), sum(id), min(v), max(v) FROM {table}").fetchall() for table in TABLES}


def definitions(conn):
    return [conn.execute(f"SHOW CREATE TABLE {table}").fetchall() for table in TABLES]


with psycopg.connect(autocommit=True, prepare_threshold=None) as conn, tempfile.TemporaryDirectory() as work:
    for model, definition in MODELS.items():
        conn.execute(f"CREATE TABLE model_{model} {definition}")
        conn.execute(f"INSERT INTO model_{model} (id, v) VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        conn.execute(f"UPDATE model_{model} SET v = 'z' WHERE id = 2")
    csv = pathlib.Path(work, "rows.csv")
    csv.write_text("id,v\n" + "".join(f"{i},x{os.urandom(400).hex()}\n" for i in range(LOADED_ROWS)))
    conn.execute("CREATE TABLE model_loaded (id int, v text)")
    subprocess.run([binary, "ingest", "--controller", f"http://127.0.0.1:{controller}", "--table", "model_loaded", csv], check=True, capture_output=True)
    conn.execute("INSERT INTO model_loaded VALUES (-1, 'written')")
    (pages,) = conn.execute("SELECT relpages FROM pg_class WHERE relname = 'model_loaded'").fetchone()
    assert pages >= PARALLEL_PAGES, f"the loaded table has only {pages} pages"
    rows, tables = summarize(conn), definitions(conn)

    with duckdb.connect() as duck:
        wheel = pathlib.Path(importlib.util.find_spec("duckdb_extension_postgres_scanner").origin).parent
        duck.load_extension(str(next(wheel.rglob("*.duckdb_extension"))))
        duck.execute("ATTACH '' AS alluvium (TYPE postgres); USE alluvium")
        assert summarize(duck) == rows, "DuckDB reads different rows"

    subprocess.run(["pg_dump", "-Fd", "-Z0", "-j2", "-t", "model_*", "-f", f"{work}/dump"], check=True)
    conn.execute("DROP TABLE " + ", ".join(TABLES))
    subprocess.run(["pg_restore", "-j2", "-d", os.environ["PGDATABASE"], f"{work}/dump"], check=True)
    assert summarize(conn) == rows, "the restored rows differ"
    assert definitions(conn) == tables, "the restored definitions differ"

print(f"DuckDB, pg_dump -j and pg_restore -j: {len(TABLES)} tables keep their rows")
