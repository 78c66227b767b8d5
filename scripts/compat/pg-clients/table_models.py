"""Creates a table of every model and source, reads them with DuckDB's postgres extension, and dumps and restores them in parallel.

The tables are named model_… and have the columns id and v. They stay in place for the other clients.

Usage: table_models.py PORT CONTROLLER_PORT ALLUVIUM_BINARY S3_ENDPOINT BUCKET_DIRECTORY
"""

import importlib.util
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import duckdb
import psycopg

port, controller, binary, s3, bucket = sys.argv[1:]
os.environ.update(PGPORT=port, ALLUVIUM_USER=os.environ["PGUSER"], ALLUVIUM_PASSWORD=os.environ["PGPASSWORD"])

STREAM = f"stream = s3, stream.path = 's3://{pathlib.Path(bucket).name}/', stream.endpoint = '{s3}'"
RECORDS = [(1, "a"), (2, "b"), (3, "c"), (2, "s")]
KEYED = "(id int PRIMARY KEY, v text)"
BITEMPORAL = "(id int, v text, vf date DEFAULT '2024-01-01', vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING"

# Tables that only SQL writes to.
WRITTEN = {
    "model_plain": "(id int, v text)",
    "model_keyed": f"{KEYED} WITH (buckets = 3)",
    "model_upsert": f"{KEYED} WITH (mode = upsert)",
    "model_partial_upsert": f"{KEYED} WITH (mode = partial_upsert)",
    "model_dedup": f"{KEYED} WITH (mode = dedup)",
    "model_versioned": f"{KEYED} WITH SYSTEM VERSIONING",
    "model_bitemporal": BITEMPORAL,
}
# Tables that only a stream writes to, with the rows that they hold after reading RECORDS.
LATEST = [(1, "a"), (2, "s"), (3, "c")]
STREAMED = {
    "model_stream": (f"(id int, v text) WITH ({STREAM})", sorted(RECORDS)),
    "model_stream_upsert": (f"{KEYED} WITH (mode = upsert, {STREAM})", LATEST),
    "model_stream_partial_upsert": (f"{KEYED} WITH (mode = partial_upsert, {STREAM})", LATEST),
    "model_stream_dedup": (f"{KEYED} WITH (mode = dedup, {STREAM})", RECORDS[:3]),
}
# Tables that both write to.
MIXED = {
    "model_mixed_upsert": f"(id int PRIMARY KEY, v text, gone bool) WITH (mode = upsert, deleted_by = gone, stream.writable = true, {STREAM})",
    "model_mixed_versioned": f"{KEYED} WITH SYSTEM VERSIONING WITH ({STREAM})",
    "model_mixed_bitemporal": f"{BITEMPORAL} WITH ({STREAM})",
}
TABLES = [*WRITTEN, *STREAMED, *MIXED, "model_loaded"]
# DuckDB scans a table of 2,000 pages or more in parallel, from an exported snapshot.
LOADED_ROWS, PARALLEL_PAGES = 25_000, 2_000


def await_rows(conn, table, want):
    deadline = time.monotonic() + 60
    while (got := conn.execute(f"SELECT id, v FROM {table} ORDER BY id, v").fetchall()) != want:
        assert time.monotonic() < deadline, f"{table} has the rows {got}, want {want}"
        time.sleep(0.1)


def summarize(conn):
    return {table: conn.execute(f"SELECT count(*), sum(id), min(v), max(v) FROM {table}").fetchall() for table in TABLES}


def definitions(conn):
    return [conn.execute(query).fetchall() for query in ["TABLE system.masks", *(f"SHOW CREATE TABLE {table}" for table in TABLES)]]


def create_tables(conn, work):
    pathlib.Path(bucket, "records.json").write_text("".join(f'{{"id": {key}, "v": "{v}"}}\n' for key, v in RECORDS))
    for table, definition in {**WRITTEN, **MIXED, **{table: definition for table, (definition, _) in STREAMED.items()}}.items():
        conn.execute(f"CREATE TABLE {table} {definition}")
    for table in WRITTEN:
        conn.execute(f"INSERT INTO {table} (id, v) VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        conn.execute(f"UPDATE {table} SET v = 'z' WHERE id = 2")

    csv = pathlib.Path(work, "rows.csv")
    csv.write_text("id,v\n" + "".join(f"{i},x{os.urandom(400).hex()}\n" for i in range(LOADED_ROWS)))
    conn.execute("CREATE TABLE model_loaded (id int, v text)")
    subprocess.run([binary, "ingest", "--controller", f"http://127.0.0.1:{controller}", "--table", "model_loaded", csv], check=True, capture_output=True)
    conn.execute("INSERT INTO model_loaded VALUES (-1, 'written')")
    conn.execute("CREATE MASK short ON model_loaded (v) AS TRUNCATE 2")
    (pages,) = conn.execute("SELECT relpages FROM pg_class WHERE relname = 'model_loaded'").fetchone()
    assert pages >= PARALLEL_PAGES, f"the loaded table has only {pages} pages"

    for table, (_, rows) in STREAMED.items():
        await_rows(conn, table, rows)
    for table in MIXED:
        await_rows(conn, table, LATEST)
        conn.execute(f"INSERT INTO {table} (id, v) VALUES (4, 'written')")


with psycopg.connect(autocommit=True, prepare_threshold=None) as conn, tempfile.TemporaryDirectory() as work:
    create_tables(conn, work)
    rows, tables = summarize(conn), definitions(conn)

    with duckdb.connect() as duck:
        wheel = pathlib.Path(importlib.util.find_spec("duckdb_extension_postgres_scanner").origin).parent
        duck.load_extension(str(next(wheel.rglob("*.duckdb_extension"))))
        duck.execute("ATTACH '' AS alluvium (TYPE postgres); USE alluvium")
        assert summarize(duck) == rows, "DuckDB reads different rows"

    # A table that only a stream writes to gets its rows back by reading the stream again.
    without_rows = [f"--exclude-table-data={table}" for table in STREAMED]
    subprocess.run(["pg_dump", "-Fd", "-Z0", "-j2", "-t", "model_*", *without_rows, "-f", f"{work}/dump"], check=True)
    conn.execute("DROP TABLE " + ", ".join(TABLES))
    subprocess.run(["pg_restore", "-j2", "-d", os.environ["PGDATABASE"], f"{work}/dump"], check=True)
    for table, (_, want) in STREAMED.items():
        await_rows(conn, table, want)
    for table in MIXED:
        await_rows(conn, table, [*LATEST, (4, "written")])
    assert summarize(conn) == rows, "the restored rows differ"
    assert definitions(conn) == tables, "the restored definitions differ"

print(f"DuckDB, pg_dump -j and pg_restore -j: {len(TABLES)} tables keep their rows")
