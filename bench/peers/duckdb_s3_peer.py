"""In-process DuckDB over Parquet files in S3. Each load creates a new database with empty caches."""

import os
import sys

import duckdb

import duckdb_peer
import peer


class Engine(duckdb_peer.Engine):
    def load(self, table, files, endpoint, threads):
        if self.con is not None:
            self.con.close()
        packaged = os.path.join(sys.prefix, "duckdb", "extensions")
        # conda-forge builds its own extensions, so they lack DuckDB's signature.
        config = {"extension_directory": packaged, "allow_unsigned_extensions": True} if os.path.isdir(packaged) else {}
        con = self.con = duckdb.connect(config=config)
        try:
            con.execute("LOAD httpfs")
        except duckdb.Error:
            con.execute("INSTALL httpfs; LOAD httpfs")
        con.execute(f"""CREATE SECRET (TYPE s3, KEY_ID {os.environ['AWS_ACCESS_KEY_ID']!r}, SECRET {os.environ['AWS_SECRET_ACCESS_KEY']!r},
            ENDPOINT {endpoint!r}, URL_STYLE 'path', USE_SSL false, REGION 'us-east-1')""")
        # Each thread blocks on one request, so DuckDB's guide recommends more threads than cores.
        con.execute(f"SET threads = {threads}; SET parquet_metadata_cache = true; SET enable_http_metadata_cache = true")
        con.execute(f"CREATE VIEW {table} AS FROM read_parquet({files!r}, hive_partitioning = true, hive_types = {{'day': TIMESTAMP}})")
        con.execute(f"SELECT count(*) FROM {table}").fetchall()  # cache the footers, as a server would
        return {"version": duckdb.__version__}


if __name__ == "__main__":
    peer.serve(Engine())
