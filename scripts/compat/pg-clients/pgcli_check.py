"""pgcli_check.py PORT: tests pgcli's completion queries and backslash commands."""
import sys

from pgcli.pgexecute import PGExecute
from pgspecial.main import PGSpecial

run = PGExecute("alluvium", "admin", "secret", "127.0.0.1", int(sys.argv[1]))
assert ("public", "orders") in list(run.tables()) and ("public", "dear") in list(run.views())
columns = [c[2] for c in run.table_columns() if c[1] == "orders"]
assert columns[:2] == ["id", "buyer"], columns
assert "alluvium" in run.databases() and "public" in run.search_path()
assert any(f.func_name == "taxed" for f in run.functions())
for read in (run.schemata, run.view_columns, run.foreignkeys, run.datatypes, run.casing, run.full_databases):
    list(read())
assert "taxed" in run.view_definition("dear") and "1.19" in run.function_definition("taxed")

special, commands = PGSpecial(), r"""\l \l+ \d \d+ \dt \dt+ \dv \dv+ \dm \ds \di \di+ \df \df+ \dn \dn+ \du \dp \dT \db \dx \dE \dD \dF \ddp
\d,orders \d+,orders \d,dear \d+,dear \sf,taxed"""
for command in commands.split():
    for _, rows, _, status in special.execute(run.conn.cursor(), command.replace(",", " ")):
        assert rows is not None or status is not None, command
        list(rows or [])
print("pgcli completes names, and", len(commands.split()), "of its commands answer")
