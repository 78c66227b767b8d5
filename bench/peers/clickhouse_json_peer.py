"""In-process ClickHouse (chdb) with one column of type JSON, without declared paths."""

import time

import clickhouse_peer
import peer


class Engine(clickhouse_peer.Engine):
    def load(self, table, files, threads, dir):
        self.open(threads, dir)
        # Alluvium has the same limit. With the default of 1,024 paths, the rare keys make an insert
        # open more than 20,000 files.
        self.query(f"CREATE TABLE {table} (doc JSON(max_dynamic_paths = 256)) ENGINE = MergeTree ORDER BY tuple()")
        start = time.perf_counter()
        for path in files:
            self.query(f"INSERT INTO {table} SELECT * FROM file('{path}', JSONAsObject)")
        loaded = time.perf_counter()
        self.query(f"OPTIMIZE TABLE {table} FINAL")
        merged = time.perf_counter()
        [[version, size]] = self.rows(f"SELECT version(), sum(bytes_on_disk) FROM system.parts WHERE active AND table = '{table}'")
        return {"version": version, "seconds": loaded - start, "merge_seconds": merged - loaded, "bytes": int(size)}


if __name__ == "__main__":
    peer.serve(Engine())
