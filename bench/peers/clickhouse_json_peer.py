"""In-process ClickHouse (chdb) with one column of type JSON, without declared paths."""

import time

import clickhouse_peer
import peer


class Engine(clickhouse_peer.Engine):
    def load(self, table, files, threads, dir):
        self.open(threads, dir)
        # A ClickHouse part in the wide format has about a dozen files per path, so with the default
        # settings the rare keys exhaust a limit of 20,000 open files. The table therefore has
        # Alluvium's limit of 256 paths, and only the merged part is wide.
        self.query(f"CREATE TABLE {table} (doc JSON(max_dynamic_paths = 256)) ENGINE = MergeTree ORDER BY tuple()"
                   f" SETTINGS min_bytes_for_wide_part = {1 << 40}")
        self.query(f"SYSTEM STOP MERGES {table}")
        start = time.perf_counter()
        for path in files:
            self.query(f"INSERT INTO {table} SELECT * FROM file('{path}', JSONAsObject)")
        loaded = time.perf_counter()
        self.query(f"ALTER TABLE {table} RESET SETTING min_bytes_for_wide_part")
        self.query(f"SYSTEM START MERGES {table}")
        self.query(f"OPTIMIZE TABLE {table} FINAL")
        merged = time.perf_counter()
        [[version, size]] = self.rows(f"SELECT version(), sum(bytes_on_disk) FROM system.parts WHERE active AND table = '{table}'")
        return {"version": version, "seconds": loaded - start, "merge_seconds": merged - loaded, "bytes": int(size)}


if __name__ == "__main__":
    peer.serve(Engine())
