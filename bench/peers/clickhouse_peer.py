"""In-process ClickHouse (chdb), with a MergeTree table on disk."""

import json
import os
import time

from chdb import session

import peer

# Maps the benchmark's type names to ClickHouse's. Types that are not listed have the same name in
# both.
TYPES = {"int16": "Int16", "int32": "Int32", "int64": "Int64", "float64": "Float64", "date": "Date", "timestamp": "DateTime",
         "text": "String"}


class Engine:
    session = None

    def open(self, threads, dir):
        self.session = session.Session(os.path.join(dir, "clickhouse"))
        for name, value in [("max_threads", threads), ("max_insert_threads", threads),
                            ("use_query_cache", 0),
                            ("join_use_nulls", 1), ("session_timezone", "'UTC'")]:
            self.query(f"SET {name} = {value}")
        self.query("CREATE DATABASE IF NOT EXISTS bench")
        self.query("USE bench")

    def load(self, table, files, columns, sorted_by, threads, dir):
        if self.session is None:
            self.open(threads, dir)
        version = self.query("SELECT version()").strip().strip('"')
        defs = ", ".join(f"{c['name']} {column_type(c)}" for c in columns)
        self.query(f"CREATE TABLE {table} ({defs}) ENGINE = MergeTree ORDER BY {sorted_by or 'tuple()'}")
        start, cpu = time.perf_counter(), time.process_time()
        for path in files:
            self.query(f"INSERT INTO {table} SELECT * FROM file('{path}', Parquet)")
        seconds, cpu = time.perf_counter() - start, time.process_time() - cpu
        start, merge_cpu = time.perf_counter(), time.process_time()
        self.query(f"OPTIMIZE TABLE {table} FINAL")
        merge, merge_cpu = time.perf_counter() - start, time.process_time() - merge_cpu
        size = self.query(f"SELECT sum(bytes_on_disk) FROM system.parts WHERE active AND database = 'bench' AND table = '{table}'")
        return {"version": version, "seconds": seconds, "merge_seconds": merge, "bytes": int(size.strip().strip('"')),
                "cpu_seconds": cpu, "merge_cpu_seconds": merge_cpu}

    def add(self, table, files):
        for path in files:
            self.query(f"INSERT INTO {table} SELECT * FROM file('{path}', Parquet)")

    def query(self, sql, form="CSV"):
        return self.session.query(sql, form).bytes().decode()

    def run(self, sql):
        self.session.query(sql, "TabSeparated").bytes()

    def rows(self, sql):
        lines = self.session.query(sql, "JSONCompactEachRow").bytes().splitlines()
        return [[peer.plain(v) for v in json.loads(line)] for line in lines]


def column_type(column):
    kind = TYPES.get(column["type"], column["type"])
    return f"LowCardinality({kind})" if column["low"] else kind


if __name__ == "__main__":
    peer.serve(Engine())
