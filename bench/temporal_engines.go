package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// temporalEngines start the engines to compare, Alluvium first. Each returns nil if its engine is
// not selected.
var temporalEngines = []func(ctx context.Context, o *TemporalOptions, dir string) (temporalEngine, error){
	startOwnHistory,
	peerHistory("duckdb", peerKind{"DuckDB", "duckdb", "duckdb_peer.py"}, "CHECKPOINT"),
	peerHistory("clickhouse", peerKind{"ClickHouse", "chdb", "clickhouse_peer.py"}, ""),
	peerHistory("delta", peerKind{"Delta", "deltalake", "delta_peer.py"}, ""),
	startPostgres,
}

// alluviumHistory is the temporalEngine for Alluvium, which stores the prices in a temporal table.
type alluviumHistory struct{ *alluvium }

func startOwnHistory(ctx context.Context, o *TemporalOptions, dir string) (temporalEngine, error) {
	a, err := startAlluvium(ctx, "--copy-dir", dir)
	if err != nil {
		return nil, err
	}
	return alluviumHistory{a}, nil
}

func (h alluviumHistory) begin(ctx context.Context) error {
	_, err := h.conn.Exec(ctx, `CREATE TABLE px (instrument int, vf date, vt date, price double precision, volume bigint, currency text,
 KEY (instrument), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING`)
	for _, s := range plainSettings {
		if err == nil {
			err = h.set(ctx, s[0], s[1])
		}
	}
	return err
}

func (h alluviumHistory) write(ctx context.Context, file string) error {
	_, err := h.conn.Exec(ctx, "COPY px FROM 'file://"+file+"' (FORMAT parquet)", pgx.QueryExecModeSimpleProtocol)
	return err
}

// settle loads the probe rows of the as-of joins, seals the price table's consuming segments, and
// returns the table's size in bytes.
func (h alluviumHistory) settle(ctx context.Context, rows int, probes string) (int64, error) {
	if _, err := h.conn.Exec(ctx, "CREATE TABLE probes (id int, instrument int, day date, known_at int)"); err != nil {
		return 0, err
	}
	if _, err := h.conn.Exec(ctx, "COPY probes FROM 'file://"+probes+"' (FORMAT parquet)", pgx.QueryExecModeSimpleProtocol); err != nil {
		return 0, err
	}
	return h.sealTable(ctx, "px", rows)
}

// sealTable seals the consuming segments of a table that has this many rows, and returns its size in bytes.
func (a *alluvium) sealTable(ctx context.Context, table string, rows int) (int64, error) {
	if err := a.post(ctx, "/tables/"+table+"/forceCommit", nil); err != nil {
		return 0, err
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		var sealed, bytes int64
		err := a.conn.QueryRow(ctx,
			"SELECT coalesce(sum(rows), 0)::bigint, coalesce(sum(bytes), 0)::bigint FROM system.segments WHERE table_name LIKE $1 AND uri IS NOT NULL",
			table+"%").Scan(&sealed, &bytes)
		if err != nil || sealed == int64(rows) {
			return bytes, err
		}
	}
	return 0, fmt.Errorf("the %d rows were not sealed within a minute", rows)
}

func (h alluviumHistory) runQuery(ctx context.Context, q *temporalQuery, m *temporalParams) error {
	text, err := q.sqlFor(h.name(), m)
	if err != nil {
		return err
	}
	return readAll(ctx, h.conn, text)
}

// readAll runs a query by the simple protocol and reads its rows.
func readAll(ctx context.Context, conn *pgx.Conn, text string) error {
	rows, err := conn.Query(ctx, text, pgx.QueryExecModeSimpleProtocol)
	if err != nil {
		return err
	}
	for rows.Next() {
		rows.RawValues()
	}
	return rows.Err()
}

// pythonHistory is the temporalEngine for a competing engine that runs in a Python process.
type pythonHistory struct {
	*peer
	begun bool
	last  string // statement to run after the last write, or ""
}

func peerHistory(flag string, kind peerKind, last string) func(context.Context, *TemporalOptions, string) (temporalEngine, error) {
	return func(ctx context.Context, o *TemporalOptions, _ string) (temporalEngine, error) {
		if !o.includes(flag) {
			return nil, nil
		}
		p, err := startPeer(ctx, kind, &Options{Python: o.Python, Peers: o.Peers, Scratch: o.Scratch})
		if err != nil {
			return nil, err
		}
		return &pythonHistory{peer: p, last: last}, nil
	}
}

func (h *pythonHistory) begin(context.Context) error { return nil }

// write loads a file. The first call creates the table.
func (h *pythonHistory) write(ctx context.Context, file string) error {
	if h.begun {
		return h.call(ctx, map[string]any{"op": "add", "table": "ev", "files": []string{file}}, &struct{}{})
	}
	h.begun = true
	_, err := h.load(ctx, &dataset{Table: tableOf(eventFields, "(vf, instrument)"), Files: []string{file}})
	return err
}

func (h *pythonHistory) settle(ctx context.Context, _ int, probes string) (int64, error) {
	if h.last != "" {
		if err := h.call(ctx, map[string]any{"op": "run", "sql": h.last, "runs": 1}, &struct{}{}); err != nil {
			return 0, err
		}
	}
	bytes, err := proc.DirBytes(h.dir)
	if err != nil {
		return 0, err
	}
	_, err = h.load(ctx, &dataset{Table: tableOf(probeFields, "id"), Files: []string{probes}})
	return bytes, err
}

func (h *pythonHistory) runQuery(ctx context.Context, q *temporalQuery, m *temporalParams) error {
	text, err := q.sqlFor(h.name(), m)
	if err == nil {
		_, err = h.run(ctx, &query{SQL: text}, 1)
	}
	return err
}

func tableOf(s *schema.Schema, sortedBy string) data.Table {
	return data.Table{Schema: s, SortedBy: sortedBy}
}
