"""Tableau's Hyper engine, running as a child process with a database file on disk."""

import os
import time

from tableauhyperapi import Connection, CreateMode, HyperProcess, Telemetry

import peer


class Engine:
    con = None

    def open(self, dir):
        self.process = HyperProcess(Telemetry.DO_NOT_SEND_USAGE_DATA_TO_TABLEAU, parameters={"log_dir": dir})
        # The socket name ends with the process ID.
        self.pid = int(str(self.process.endpoint).rsplit(".", 1)[1])
        self.path = os.path.join(dir, "bench.hyper")
        self.con = Connection(self.process.endpoint, self.path, CreateMode.CREATE_AND_REPLACE)
        self.version = self.con.execute_scalar_query("SELECT version()").rsplit(" ", 1)[1]

    def load(self, table, files, columns, sorted_by, threads, dir):
        if self.con is None:
            self.open(dir)
        before = os.path.getsize(self.path)
        start, cpu = time.perf_counter(), cpu_seconds(self.pid)
        names = ", ".join(f"'{f}'" for f in files)
        # The queries use unquoted identifiers, so column names must be lower case.
        out = ", ".join(f'"{c["name"]}" AS "{c["name"].lower()}"' for c in columns)
        # Hyper cannot persist arrays, so the size of such a table is reported as 0.
        kind = "TEMPORARY TABLE" if any(c["list"] for c in columns) else "TABLE"
        self.con.execute_command(f"CREATE {kind} {table} AS (SELECT {out} FROM external(ARRAY[{names}]))")
        seconds, cpu = time.perf_counter() - start, cpu_seconds(self.pid) - cpu
        size = os.path.getsize(self.path) - before
        return {"version": self.version, "seconds": seconds, "cpu_seconds": cpu, "bytes": size, "pid": self.pid,
                "merge_seconds": peer.sort_table(self.con.execute_command, table, sorted_by)}

    def run(self, sql):
        self.con.execute_list_query(sql)

    def rows(self, sql):
        return [[peer.plain(v) for v in row] for row in self.con.execute_list_query(sql)]

    def close(self):
        if self.con is not None:
            self.con.close()
            self.process.close()


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    peer.serve(Engine())
