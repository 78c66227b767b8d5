"""Compares TPC-H on a two-server cluster and on a standalone process, on the same machine.

    bin/alluvium-bench tpch --sf 1 --rounds 1 --runs 1 --peer duckdb --cache DIR   # generates the data
    .tools/python/bin/python scripts/ci/two-servers.py --data DIR/tpch

Prints a Markdown table with the minimum CPU time and wall time, in ms, over several alternating
runs, and whether both setups returned the same rows. CPU time is summed over all processes.
"""
import argparse, glob, json, os, re, shutil, socket, subprocess, tempfile, time, urllib.request
import duckdb, psycopg

SORTED = {'lineitem': 'l_orderkey', 'orders': 'o_orderkey', 'partsupp': 'ps_partkey'}
INVERTED = {'lineitem': ['l_partkey', 'l_suppkey'], 'orders': ['o_custkey'], 'partsupp': ['ps_suppkey']}
TYPES = {'BIGINT': 'LONG', 'INTEGER': 'INT', 'SMALLINT': 'INT', 'VARCHAR': 'STRING', 'DOUBLE': 'DOUBLE'}
ENV = dict(os.environ, ALLUVIUM_ADMIN_PASSWORD='bench', ALLUVIUM_CLUSTER_SECRET='secret-of-a-benchmark-0000000000')


def ports(n):
    socks = [socket.socket() for _ in range(n)]
    for s in socks:
        s.bind(('127.0.0.1', 0))
    out = ['127.0.0.1:%d' % s.getsockname()[1] for s in socks]
    for s in socks:
        s.close()
    return out


class Store:
    """Processes of one cluster."""

    def __init__(self, binary, folder, servers):
        self.binary, self.folder, self.processes = binary, folder, []
        os.makedirs(folder)
        self.http, self.pg, broker, grpc, raft, server, server_http = ports(7)
        control = ['--controller-addr', self.http, '--controller-grpc-addr', grpc, '--raft-addr', raft]
        front = ['--broker-addr', broker, '--pg-addr', self.pg]
        if not servers:
            self.start('standalone', '--data-dir', folder + '/all', *control, *front, '--server-addr', server, '--server-http-addr', server_http)
        else:
            deep = ['--deep-store', 'file://%s/deep' % folder]
            self.start('controller', '--data-dir', folder + '/controller', *control, *deep)
            self.healthy(self.http)
            for i in range(servers):
                own, own_http = ports(2)
                self.start('server', '--data-dir', '%s/server%d' % (folder, i), '--controllers', grpc, '--server-addr', own, '--server-http-addr', own_http, *deep)
                self.healthy(own_http)
            self.start('broker', '--controllers', grpc, *front)
        self.healthy(self.http)
        self.healthy(broker)

    def start(self, role, *flags):
        log = open('%s/%s-%d.log' % (self.folder, role, len(self.processes)), 'w')
        self.processes.append(subprocess.Popen([self.binary, role, '--log-level', 'warn', *flags], env=ENV, stdout=log, stderr=log))

    def healthy(self, addr):
        for _ in range(1200):
            try:
                return urllib.request.urlopen('http://%s/health' % addr, timeout=5).read()
            except OSError:
                time.sleep(0.05)
        raise SystemExit('nobody answers at %s; logs are in %s' % (addr, self.folder))

    def load(self, table, files):
        """Creates a table with one segment per Parquet file."""
        con, fields = duckdb.connect(), {'dimensionFieldSpecs': [], 'metricFieldSpecs': [], 'dateTimeFieldSpecs': []}
        for name, typ, *_ in con.execute('DESCRIBE SELECT * FROM read_parquet(?)', [files]).fetchall():
            if typ == 'DATE':
                fields['dateTimeFieldSpecs'].append({'name': name, 'dataType': 'DATE', 'format': 'SIMPLE_DATE_FORMAT|yyyy-MM-dd', 'granularity': '1:DAYS'})
            elif typ.startswith('DECIMAL'):
                fields['metricFieldSpecs'].append({'name': name, 'dataType': 'NUMERIC' + typ[7:]})
            else:
                fields['dimensionFieldSpecs'].append({'name': name, 'dataType': TYPES[typ]})
        index = {'sortedColumn': [SORTED[table]], 'invertedIndexColumns': INVERTED[table]} if table in SORTED else {}
        config = {'tableName': table, 'tableType': 'OFFLINE', 'segmentsConfig': {'schemaName': table, 'replication': '1'}, 'tableIndexConfig': index, 'tenants': {}, 'metadata': {}}
        for name, doc in ('schema', dict(schemaName=table, **fields)), ('table', config):
            json.dump(doc, open('%s/%s.json' % (self.folder, name), 'w'))
        rows = con.execute('SELECT count(*) FROM read_parquet(?)', [files]).fetchone()[0]
        subprocess.run([self.binary, 'ingest', '--controller', 'http://' + self.http, '--table', table, '--create', '--schema', self.folder + '/schema.json',
                        '--table-config', self.folder + '/table.json', '--rows-per-segment', str(-(-rows // len(files))), *files], check=True, env=ENV, stdout=subprocess.DEVNULL)

    def connect(self):
        self.cursor = psycopg.ClientCursor(psycopg.connect('postgres://admin:bench@%s/alluvium?sslmode=disable' % self.pg, autocommit=True))
        for s in 'result_cache = off', 'star_tree = off', "statement_timeout = '120s'":
            self.cursor.execute('SET ' + s)

    def cpu(self):
        """Returns the total CPU time that the processes have used, in milliseconds."""
        return sum(int(open(t).read().split()[0]) for p in self.processes for t in glob.glob('/proc/%d/task/*/schedstat' % p.pid)) / 1e6

    def ask(self, sql):
        cpu, start = self.cpu(), time.perf_counter()
        rows = self.cursor.execute(sql).fetchall()
        return (self.cpu() - cpu, (time.perf_counter() - start) * 1000), rows

    def stop(self):
        for p in reversed(self.processes):
            p.terminate()
        for p in self.processes:
            p.wait()


def main():
    arg = argparse.ArgumentParser(description=__doc__.split('\n')[0])
    arg.add_argument('--data', required=True, help='folder of generated tables')
    arg.add_argument('--binary', default='bin/alluvium')
    arg.add_argument('--queries', default='bench/tpch/queries')
    arg.add_argument('--servers', type=int, default=2)
    arg.add_argument('--runs', type=int, default=5)
    o = arg.parse_args()
    folder, stores = tempfile.mkdtemp(prefix='two-servers-'), []
    try:
        for servers in 0, o.servers:
            stores.append(Store(os.path.abspath(o.binary), '%s/%d' % (folder, servers), servers))
            for path in sorted(glob.glob(o.data + '/*')):
                stores[-1].load(re.match(r'[a-z]+', os.path.basename(path))[0], sorted(glob.glob(path + '/*.parquet')))
            stores[-1].connect()
        print('| query | one process: CPU ms | wall | %d servers: CPU ms | wall | CPU ratio | wall ratio | rows |\n|%s' % (o.servers, '---|' * 8))
        for path in sorted(glob.glob(o.queries + '/*.sql')):
            sql = open(path).read().strip().rstrip(';')
            same = len({repr(sorted(map(repr, s.ask(sql)[1]))) for s in stores}) == 1  # rows that tie in ORDER BY may be in any order
            times = [[s.ask(sql)[0] for s in stores] for _ in range(o.runs)]
            (a, b), (c, d) = (tuple(min(t[i][k] for t in times) for k in range(2)) for i in range(2))
            print('| %s | %.0f | %.0f | %.0f | %.0f | %.2f | %.2f | %s |' % (os.path.basename(path)[:-4], a, b, c, d, c / a, d / b, 'equal' if same else 'DIFFER'), flush=True)
    finally:
        for s in stores:
            s.stop()
        shutil.rmtree(folder)


main()
