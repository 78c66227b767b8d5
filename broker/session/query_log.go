package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// queryLogInterval is the time between the writes of a broker, unless queryLogBatchBytes accumulate sooner.
	queryLogInterval   = 5 * time.Second
	queryLogBatchBytes = 4 << 20
	// maxQueryLogBytes limits the entries that wait for a write. The write in progress can hold as much again.
	maxQueryLogBytes = 8 << 20
	queryLogTimeout  = 30 * time.Second
)

// createQueryLog is one transaction, so the table never exists without its policy. MONITOR does not
// suffice to see all entries, because analysts have it, and application tokens can be analysts.
// The mask applies where a policy hid data: the CPU time is zero if the bounds of hidden values prune all segments.
const createQueryLog = `BEGIN;
CREATE TABLE system.query_log (
	started_at timestamptz, user_name text, tenant text, endpoint text, query text, sqlstate text, cached boolean,
	duration_ms float8, cpu_ms float8, rows bigint, values_read bigint, peak_bytes bigint, broker text, query_id text, caller_id text
) WITH (time_column = started_at, retention = '7 days');
ALTER TABLE system.query_log ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_entries ON system.query_log FOR SELECT
	USING (caller_id = current_setting('` + callerIDSetting + `') OR has_database_privilege(current_database(), 'OPERATE'));
CREATE MASK hidden_work ON system.query_log (cpu_ms)
	AS (CASE WHEN values_read IS NOT NULL OR has_database_privilege(current_database(), 'OPERATE') THEN cpu_ms END);
GRANT SELECT ON system.query_log TO PUBLIC;
COMMIT`

// copyQueryLog lists the columns in the order of Session.appendLogEntry.
const copyQueryLog = `COPY system.query_log (user_name, tenant, endpoint, query, sqlstate, broker, query_id, caller_id,
	started_at, cached, duration_ms, cpu_ms, rows, values_read, peak_bytes) FROM STDIN (NULL '')`

// queryLog buffers the rows of system.query_log. Statements only append to the buffer, so they never
// wait for a write.
type queryLog struct {
	nonEmpty, batchReady chan struct{} // wake Engine.RunQueryLog
	writing              chan struct{} // cancelable mutex, held during a write

	mu      sync.Mutex // guards the fields below
	rows    []byte     // in the text format of COPY
	entries int
}

func newQueryLog() *queryLog {
	return &queryLog{nonEmpty: make(chan struct{}, 1), batchReady: make(chan struct{}, 1), writing: make(chan struct{}, 1)}
}

// add copies a row to the buffer. It returns false if the buffer is full.
func (l *queryLog) add(row []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.rows)+len(row) > maxQueryLogBytes {
		return false
	}
	l.rows = append(l.rows, row...)
	l.entries++
	wake := l.nonEmpty
	if len(l.rows) >= queryLogBatchBytes {
		wake = l.batchReady
	}
	select {
	case wake <- struct{}{}:
	default:
	}
	return true
}

// take empties the buffer and returns its contents.
func (l *queryLog) take() (rows []byte, entries int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	rows, entries = l.rows, l.entries
	l.rows, l.entries = nil, 0
	return rows, entries
}

// RunQueryLog writes the query log until ctx is done. It does nothing while no statements run.
func (e *Engine) RunQueryLog(ctx context.Context) {
	for {
		select {
		case <-e.log.nonEmpty:
		case <-ctx.Done():
			return
		}
		e.FlushQueryLog(ctx)
		select {
		case <-time.After(queryLogInterval):
		case <-e.log.batchReady:
		case <-ctx.Done():
			return
		}
	}
}

// FlushQueryLog writes the buffered entries. If the write fails, they are dropped and counted, because
// a retry could store them twice.
func (e *Engine) FlushQueryLog(ctx context.Context) {
	select {
	case e.log.writing <- struct{}{}:
		defer func() { <-e.log.writing }()
	case <-ctx.Done():
		return
	}
	rows, entries := e.log.take()
	// After an administrator has disabled the log and dropped its table, the table must not return.
	if entries == 0 || !e.logsQueries() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, queryLogTimeout)
	defer cancel()
	if err := safego.Call(func() error { return e.writeQueryLog(ctx, rows) }); err != nil {
		e.metrics.logDropped.Add(float64(entries))
		e.cfg.Logger.Warn("could not write the query log", "dropped", entries, "err", err)
	}
}

func (e *Engine) logsQueries() bool { return e.cfg.LogsQueries != nil && e.cfg.LogsQueries() }

// writeQueryLog commits rows to the table, which it creates if necessary.
func (e *Engine) writeQueryLog(ctx context.Context, rows []byte) error {
	cat := e.cfg.Catalog
	table, exists := cat.ProtectedTable(clusterstate.QueryLogTable)
	if !exists {
		err := e.runInternal(ctx, createQueryLog, nil)
		if err != nil && e.cfg.CatchUp != nil {
			// Another broker may have been faster. If not, the first error is the one to report.
			_, _ = e.cfg.CatchUp(ctx, stmt.CatchUpDefinitions)
		}
		if table, exists = cat.ProtectedTable(clusterstate.QueryLogTable); !exists {
			return errors.Join(sqlerr.New(sqlerr.UndefinedTable, "could not create %s", clusterstate.QueryLogTable), err)
		}
	}
	// A user-created table with this name could expose the entries, so check its owner and row-level security.
	if acl, _ := cat.Access().ACL(table); !acl.RowSecurity || !cat.Access().OfRole(acl.Owner).Superuser() {
		return sqlerr.New(sqlerr.ObjectNotInState, "%s must have row-level security and belong to an administrator", clusterstate.QueryLogTable)
	}
	return e.runInternal(ctx, copyQueryLog, rows)
}

// runInternal runs a script with the privileges of an administrator. input is the data for COPY FROM STDIN.
func (e *Engine) runInternal(ctx context.Context, script string, input []byte) error {
	s, err := e.Open(Options{User: "system:query_log", internal: true})
	if err != nil {
		return err
	}
	defer s.Close()
	statements, err := s.Parse(script)
	if err != nil {
		return err
	}
	for i := range statements {
		p, err := s.Prepare(ctx, &statements[i], nil)
		if err != nil {
			return err
		}
		r, err := s.Execute(ctx, p, nil, ExecuteOptions{})
		if err != nil {
			return err
		}
		if err := finishInternal(r, input); err != nil {
			return err
		}
	}
	return nil
}

func finishInternal(r *Result, input []byte) error {
	defer r.Close()
	in := r.CopyIn()
	if in == nil {
		return nil
	}
	defer in.Close()
	if err := in.Write(input); err != nil {
		return err
	}
	return in.Finish()
}
