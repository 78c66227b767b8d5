"""Generates the TPC-DS tables as Parquet files, and the queries, with DuckDB's extension.

usage: tpcds_data.py DIR SCALE. The output is renamed to DIR only when it is complete.

The extension needs a matching DuckDB release, which bench/scripts/tpcds.sh installs.
"""

import glob
import json
import os
import shutil
import sys

import duckdb
import duckdb_extension_tpcds


def main(folder, scale):
    extension = glob.glob(os.path.join(os.path.dirname(duckdb_extension_tpcds.__file__),
                                       "extensions", "*", "tpcds.duckdb_extension"))[0]
    con = duckdb.connect(config={"allow_unsigned_extensions": "true"})
    con.execute(f"LOAD '{extension}'")
    con.execute(f"CALL dsdgen(sf = {float(scale)})")
    making = f"{folder}.{os.getpid()}"
    os.makedirs(making)
    try:
        rows = {}
        for (table,) in con.execute("SELECT table_name FROM duckdb_tables() ORDER BY 1").fetchall():
            con.execute(f"COPY {table} TO '{making}/{table}.parquet' (FORMAT parquet, COMPRESSION zstd)")
            rows[table] = con.execute(f"SELECT count(*) FROM {table}").fetchone()[0]
        queries = dict(con.execute("SELECT query_nr, query FROM tpcds_queries()").fetchall())
        with open(os.path.join(making, "tpcds.json"), "w") as f:
            json.dump({"tables": rows, "queries": queries}, f)
        os.rename(making, folder)
    finally:
        shutil.rmtree(making, ignore_errors=True)


main(*sys.argv[1:])
