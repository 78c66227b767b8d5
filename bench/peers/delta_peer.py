"""Local Delta Lake tables, written by deltalake and read by DuckDB."""

import os
import time

import deltalake
import duckdb
import pyarrow.parquet

import peer


class Engine:
    def __init__(self):
        self.con = duckdb.connect()
        self.paths = {}

    def load(self, table, files, columns, sorted_by, threads, dir):
        self.con.execute(f"SET threads = {threads}")
        self.paths[table] = os.path.join(dir, table)
        start, cpu = time.perf_counter(), time.process_time()
        self.add(table, files)
        return {"version": deltalake.__version__, "seconds": time.perf_counter() - start, "merge_seconds": 0,
                "cpu_seconds": time.process_time() - cpu, "bytes": 0}

    def add(self, table, files):
        path = self.paths[table]
        for file in files:
            deltalake.write_deltalake(path, pyarrow.parquet.read_table(file), mode="append")
        self.con.register(table, deltalake.DeltaTable(path).to_pyarrow_dataset())

    def run(self, sql):
        self.con.execute(sql).fetchall()

    def rows(self, sql):
        return [[peer.plain(v) for v in row] for row in self.con.execute(sql).fetchall()]


if __name__ == "__main__":
    peer.serve(Engine())
