package bench

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// postgres is a temporary PostgreSQL server for the temporal benchmark. It stores the price history
// as an ordinary table of change events.
type postgres struct {
	o    *TemporalOptions
	bin  string // directory of the binaries
	dir  string
	as   []string // command prefix that switches from root to the postgres user
	conn *pgx.Conn
}

func startPostgres(ctx context.Context, o *TemporalOptions, _ string) (temporalEngine, error) {
	if !o.includes("postgres") {
		return nil, nil
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		return nil, fmt.Errorf("PostgreSQL %w", errNotInstalled)
	}
	p := &postgres{o: o, bin: filepath.Dir(slices.Max(found))}
	if err := p.start(ctx); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *postgres) start(ctx context.Context) (err error) {
	if p.dir, err = os.MkdirTemp(p.o.Scratch, "postgres-"); err != nil {
		return err
	}
	if os.Getuid() == 0 { // PostgreSQL does not run as root
		u, err := user.Lookup("postgres")
		if err != nil {
			return err
		}
		uid, _ := strconv.Atoi(u.Uid)
		if err := os.Chown(p.dir, uid, -1); err != nil {
			return err
		}
		p.as = []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}
	}
	ports, err := freePorts(1)
	if err != nil {
		return err
	}
	_, port, _ := net.SplitHostPort(ports[0])
	if err := p.command(ctx, "initdb", "-U", "postgres", "-A", "trust", "--locale=C.UTF-8", "-E", "UTF8"); err != nil {
		return err
	}
	settings := fmt.Sprintf("-p %s -k %s -c shared_buffers=1GB -c work_mem=256MB -c max_wal_size=8GB -c timezone=UTC", port, p.dir)
	if err := p.command(ctx, "pg_ctl", "-w", "-l", filepath.Join(p.dir, "log"), "-o", settings, "start"); err != nil {
		return err
	}
	p.conn, err = pgx.Connect(ctx, "host=127.0.0.1 user=postgres dbname=postgres port="+port)
	return err
}

// command runs a PostgreSQL utility on the data directory.
func (p *postgres) command(ctx context.Context, name string, args ...string) error {
	line := slices.Concat(p.as, []string{filepath.Join(p.bin, name), "-D", filepath.Join(p.dir, "data")}, args)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = p.dir
	// Capture the output in a file. The PostgreSQL server would inherit a pipe and keep it open, so
	// cmd.Run would never return.
	log, err := os.Create(filepath.Join(p.dir, name+".out"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); err != nil {
		raw, _ := os.ReadFile(log.Name())
		return fmt.Errorf("%s: %w\n%s", name, err, raw)
	}
	return nil
}

func (p *postgres) name() string { return "PostgreSQL" }
func (p *postgres) pid() int     { return int(p.conn.PgConn().PID()) }

func (p *postgres) close() {
	if p.conn != nil {
		p.conn.Close(context.Background())
	}
	_ = p.command(context.Background(), "pg_ctl", "-m", "immediate", "stop") // fails if the server never started
	os.RemoveAll(p.dir)
}

// begin writes the generated price history to files in COPY text format, one per commit, and
// creates the table. It is not timed.
func (p *postgres) begin(ctx context.Context) error {
	h := &history{o: p.o, r: 1}
	for c := 1; c <= h.commits(); c++ {
		if err := p.writeCopyFile(fmt.Sprintf("commit-%04d", c), h.next(c)); err != nil {
			return err
		}
	}
	if err := p.writeCopyFile("probes", h.probes()); err != nil {
		return err
	}
	_, err := p.conn.Exec(ctx, "CREATE TABLE ev (instrument int, vf date, vt date, price double precision, volume bigint, currency text, c int, seq bigint)")
	return err
}

// writeCopyFile writes the rows of b to the named file in COPY text format.
func (p *postgres) writeCopyFile(name string, b *column.Batch) error {
	f, err := os.Create(filepath.Join(p.dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	w := bufio.NewWriter(f)
	var line []byte
	for i := range b.N {
		line = line[:0]
		for k, v := range b.Cols {
			if k > 0 {
				line = append(line, '\t')
			}
			switch {
			case v.Type.ID == schema.TypeDate:
				line = time.Unix(int64(v.Int32s[i])*86_400, 0).UTC().AppendFormat(line, time.DateOnly)
			case v.Kind() == schema.KindInt32:
				line = strconv.AppendInt(line, int64(v.Int32s[i]), 10)
			case v.Kind() == schema.KindInt64:
				line = strconv.AppendInt(line, v.Int64s[i], 10)
			case v.Kind() == schema.KindFloat64:
				line = strconv.AppendFloat(line, v.Float64s[i], 'g', -1, 64)
			default:
				line = append(line, v.Bytes(i)...)
			}
		}
		w.Write(append(line, '\n')) // Flush reports any error
	}
	return w.Flush()
}

// write loads the COPY text file that has the same rows as the given Parquet file.
func (p *postgres) write(ctx context.Context, file string) error {
	name := filepath.Base(file)
	return p.copy(ctx, "ev", name[:len(name)-len(filepath.Ext(name))])
}

func (p *postgres) copy(ctx context.Context, table, name string) error {
	_, err := p.conn.Exec(ctx, fmt.Sprintf("COPY %s FROM '%s'", table, filepath.Join(p.dir, name)), pgx.QueryExecModeSimpleProtocol)
	return err
}

func (p *postgres) settle(ctx context.Context, _ int, _ string) (n int64, err error) {
	if _, err := p.conn.Exec(ctx, "CREATE TABLE probes (id int, instrument int, day date, known_at int)"); err != nil {
		return 0, err
	}
	if err := p.copy(ctx, "probes", "probes"); err != nil {
		return 0, err
	}
	for _, text := range []string{"CREATE INDEX ON ev (instrument, vf)", "CREATE INDEX ON ev (c)", "VACUUM ANALYZE"} {
		if _, err := p.conn.Exec(ctx, text); err != nil {
			return 0, err
		}
	}
	err = p.conn.QueryRow(ctx, "SELECT pg_total_relation_size('ev')").Scan(&n)
	return n, err
}

func (p *postgres) runQuery(ctx context.Context, q *temporalQuery, m *temporalParams) error {
	text, err := q.sqlFor(p.name(), m)
	if err != nil {
		return err
	}
	return readAll(ctx, p.conn, text)
}
