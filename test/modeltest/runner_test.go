package modeltest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Each test program has two SQL sessions. Only mainSession opens transaction blocks.
const (
	mainSession = iota
	otherSession
)

// A runner executes one program on the cluster and on the model.
type runner struct {
	definition
	cluster  *cluster
	name     string // name of the table and of its topic
	sessions [2]*pgconn.PgConn

	committed table
	tx        *transaction // the main session's open transaction, or nil
	history   []pastState

	serial int // serial number of the most recently created row
	// markers counts the marker rows. produce appends one to each partition to detect when the node
	// has consumed that partition.
	markers int
	// frozenKeys are keys that retention may have removed from the node's key index. The effect of
	// writing them again is unspecified.
	frozenKeys map[string]bool
	// expired holds the rows that retention has removed since createOutlivingView set hasOutlivingView.
	hasOutlivingView bool
	expired          []row
	// hasPathIndex is true once the program has tried to index a path of a JSON column.
	hasPathIndex bool
	// movedDays is the number of days that a hybrid table has moved to its OFFLINE table.
	movedDays int

	outcome
}

// A pastState is an earlier state of the table, with the time travel clause that reads it.
type pastState struct {
	clause string
	table
}

// An outcome describes the execution of a program.
type outcome struct {
	script []string // what was executed, as SQL and comments
	steps  int      // number of steps that were started
	err    error
	// coverage counts the operations that had an effect, and the reasons why others had none.
	coverage map[string]int
}

func (c *cluster) run(p program, name string) outcome {
	defer c.leave()
	r := &runner{definition: p.definition, cluster: c, name: name, frozenKeys: map[string]bool{}}
	r.coverage = map[string]int{}
	if e := c.config.Encryption; e.ClusterKey != "" {
		r.comment("start the node with --cluster-key and --decrypted-bytes %d", e.DecryptedBytes)
	}
	defer r.disconnect()
	if r.err = r.connect(); r.err == nil {
		r.err = r.createTable(p.columns)
	}
	for ; r.err == nil && r.steps < len(p.steps); r.steps++ {
		st := p.steps[r.steps]
		r.err = st.op.run(r, st)
	}
	return r.outcome
}

func (r *runner) connect() (err error) {
	for i := range r.sessions {
		if r.sessions[i], err = r.cluster.connect(); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) disconnect() {
	for _, conn := range r.sessions {
		if conn != nil {
			conn.Close(context.Background())
		}
	}
}

func (r *runner) comment(format string, args ...any) {
	r.script = append(r.script, "-- "+fmt.Sprintf(format, args...))
}

func (r *runner) record(session int, sql string) {
	if session == otherSession {
		sql = "/* session 2 */ " + sql
	}
	r.script = append(r.script, sql+";")
}

// exec records a statement in the script and executes it.
func (r *runner) exec(session int, sql string) ([][]string, error) {
	r.record(session, sql)
	return execute(r.sessions[session], sql)
}

func execute(conn *pgconn.PgConn, sql string) (rows [][]string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, raw := range results[0].Rows {
		values := make([]string, len(raw))
		for i, v := range raw {
			if values[i] = string(v); v == nil {
				values[i] = null
			}
		}
		rows = append(rows, values)
	}
	return rows, nil
}

// value returns the result of an auxiliary statement, which is not part of the script.
func (r *runner) value(session int, sql string) (string, error) {
	rows, err := execute(r.sessions[session], sql)
	if err != nil {
		return "", fmt.Errorf("%s: %w", sql, err)
	}
	return rows[0][0], nil
}

// await polls until a query returns true.
func (r *runner) await(sql string) error {
	return poll(func() error {
		v, err := r.value(otherSession, sql)
		if err == nil && v != "t" {
			return fmt.Errorf("%w: %s", errPending, sql)
		}
		return err
	})
}

// request records a request to the controller in the script and sends it.
func (r *runner) request(line, body string, out any) error {
	r.comment("%s %s", line, body)
	return r.cluster.request(line, body, out)
}

func (r *runner) createTable(columns []column) error {
	r.committed.columns = append([]column{
		idColumn:     {id: idColumn, name: "id", field: "id", typ: intType},
		timeColumn:   {id: timeColumn, name: "ts", field: "ts", typ: timestampType},
		numberColumn: {id: numberColumn, name: "n", field: "n", typ: bigintType},
	}, columns...)
	elements := join(r.committed.columns, ", ", func(c column) string {
		if r.writable && !isRandom(c) {
			return c.name + " " + c.typ.name + " NOT NULL" // or a partial UPDATE would write NULL
		}
		return c.name + " " + c.typ.name
	})
	var versioning string
	var options []string
	switch {
	case r.model == temporalModel:
		elements, versioning = elements+", vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)", " WITH SYSTEM VERSIONING"
	case r.hasKey():
		elements += ", PRIMARY KEY (id)"
		if r.model != keyedModel {
			options = append(options, "mode = "+string(r.model))
		}
	default:
		options = append(options, "metrics = 'n'")
	}
	if r.hasTimeColumn {
		options = append(options, "time_column = ts")
	}
	if r.buckets > 1 {
		options = append(options, fmt.Sprint("buckets = ", r.buckets))
	}
	if r.compareByNumber {
		options = append(options, "compare_by = n")
	}
	if r.hasTombstones() {
		elements, options = "gone boolean, "+elements, append(options, "deleted_by = gone")
	}
	if merged := filter(columns, func(c column) bool { return c.strategy != "" }); len(merged) > 0 {
		strategies := join(merged, ",", func(c column) string { return fmt.Sprintf("%q:%q", c.name, c.strategy) })
		options = append(options, `config = '{"upsertConfig":{"partialUpsertStrategies":{`+strategies+`}}}'`)
	}
	brokers := r.cluster.kafka.ListenAddrs()[0]
	if r.hasStream() && r.model != hybridModel {
		options = append(options, fmt.Sprintf("stream = kafka, stream.topic = '%s', stream.brokers = '%s'", r.name, brokers))
		if r.writable {
			options = append(options, "stream.writable = true, stream.commit_time = '20ms'")
		}
		if r.flushRows > 0 {
			options = append(options, fmt.Sprint("stream.flush_rows = ", r.flushRows))
		}
	}
	sql := fmt.Sprintf("CREATE TABLE %s (%s)%s", r.name, elements, versioning)
	if len(options) > 0 {
		sql += " WITH (" + strings.Join(options, ", ") + ")"
	}
	if _, err := r.exec(mainSession, sql); err != nil || r.model != hybridModel {
		return err
	}
	err := r.request("POST /tables", fmt.Sprintf(`{"tableName":%[1]q,"tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts"},`+
		`"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":%[1]q,"stream.kafka.broker.list":%q,`+
		`"stream.kafka.decoder.class.name":"json","stream.kafka.consumer.prop.auto.offset.reset":"smallest"}}}`, r.name, brokers), nil)
	if err != nil {
		return err
	}
	return r.await(fmt.Sprintf("SELECT count(*) > 0 FROM system.segments WHERE %s", r.segmentsOfTable()))
}

// segmentsOfTable returns the condition on system.segments that selects the table's segments.
func (r *runner) segmentsOfTable() string { return fmt.Sprintf("table_name ~ '^%s(_|$)'", r.name) }

// remember records the committed state, so that later queries can read it with the given time
// travel clause.
func (r *runner) remember(clause string) {
	r.history = append(r.history, pastState{clause, r.committed})
}

// scan compares the whole table with the model. It remembers the snapshot that it read.
func (r *runner) scan(step) error {
	view, ok := r.view(mainSession)
	if !ok {
		return r.readAfterConflict(mainSession)
	}
	if r.model == temporalModel {
		return r.check(mainSession, selectPeriods(r.name, view.columns, everyRow), view.visible())
	}
	if err := r.check(mainSession, selectRows(r.name, view.columns, everyRow), view.visible()); err != nil || r.tx != nil {
		return err
	}
	snapshot, err := r.value(mainSession, "SHOW last_snapshot")
	if err != nil {
		return err
	}
	r.script[len(r.script)-1] += " -- snapshot " + snapshot
	r.remember("AS OF SNAPSHOT " + quote(snapshot))
	return errors.Join(r.checkRowIDs(), r.checkOutlivingView())
}

// checkRowIDs checks that every row has a ctid of its own.
func (r *runner) checkRowIDs() error {
	sql := "SELECT count(*) - count(DISTINCT ctid) FROM " + r.name
	missing, err := r.value(mainSession, sql)
	if err == nil && missing != "0" {
		return fmt.Errorf("%s: got %s, want 0", sql, missing)
	}
	return err
}

// query compares a random query on the current state or on a past state with the model.
func (r *runner) query(st step) error {
	session, from := r.session(st), r.name
	view, ok := r.view(session)
	if !ok {
		return r.readAfterConflict(session)
	}
	if len(r.history) > 0 && !r.inTransaction(session) && st.seed.chance("past", 25) {
		past := r.history[max(0, len(r.history)-1-st.seed.intn("age", 8))]
		view, from = past.table, from+" "+past.clause
		r.coverage["query of the past"]++
	}
	q, rows := r.newRead(st.seed, from, view.columns)
	r.coverage[st.op.name]++
	return r.check(session, q, rows(view))
}

// newRead returns a random query, and a function that returns the rows which the query reads.
func (r *runner) newRead(s seed, from string, columns []column) (query, func(table) []row) {
	if r.model != temporalModel {
		return newQuery(s, from, columns), table.visible
	}
	if s.chance("all valid time", 30) {
		return selectPeriods(from, columns, newPredicate(s, columns)), table.visible
	}
	day := s.intn("day", validDays)
	return newQuery(s, fmt.Sprintf("%s FOR VALID_TIME AS OF DATE '%s'", from, dayText(day)), columns),
		func(t table) []row { return filter(t.rows, func(r row) bool { return r.day == day }) }
}

func (r *runner) check(session int, q query, rows []row) error {
	result, err := r.exec(session, q.sql)
	if r.mayFail(session, err) && r.hasPendingChanges() {
		r.comment("fails with %s", sqlState(err))
		return r.rollBack()
	}
	if err != nil {
		return err
	}
	return q.verify(result, rows)
}

// failureClass categorizes a failure. The shrinker accepts only failures of the original class, so
// that it does not drift to a different bug.
func failureClass(err error) string {
	if _, ok := errors.AsType[wrongResult](err); ok {
		return "wrong result"
	}
	return "error " + sqlState(err)
}

func hasState(err error, codes ...string) bool { return slices.Contains(codes, sqlState(err)) }
