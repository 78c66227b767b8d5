"""In-process DuckDB, with a database file on disk."""

import os
import time

import duckdb

import peer


class Engine:
    con = None

    def load(self, table, files, columns, sorted_by, threads, dir):
        path = os.path.join(dir, "duckdb.db")
        if self.con is None:
            self.con = duckdb.connect(path)
            self.con.execute(f"SET threads = {threads}")
        before = os.path.getsize(path)
        start, cpu = time.perf_counter(), time.process_time()
        self.con.execute(f"CREATE TABLE {table} AS SELECT * FROM read_parquet({files!r})")
        self.con.execute("CHECKPOINT")
        seconds, cpu = time.perf_counter() - start, time.process_time() - cpu
        size = os.path.getsize(path) - before
        return {"version": duckdb.__version__, "seconds": seconds, "cpu_seconds": cpu, "bytes": size,
                "merge_seconds": peer.sort_table(self.con.execute, table, sorted_by, "CHECKPOINT")}

    def add(self, table, files):
        self.con.execute(f"INSERT INTO {table} SELECT * FROM read_parquet({files!r})")

    def run(self, sql):
        self.con.execute(sql).fetchall()

    def rows(self, sql):
        return [[peer.plain(v) for v in row] for row in self.con.execute(sql).fetchall()]


if __name__ == "__main__":
    peer.serve(Engine())
