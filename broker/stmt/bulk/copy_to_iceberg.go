package bulk

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/iceberg"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/history"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// copyToIceberg is a prepared COPY TO with FORMAT iceberg, which adds a snapshot to an Apache
// Iceberg table. For a temporal table the snapshot ID is the commit number, so copying a commit
// again has no effect.
type copyToIceberg struct {
	address string
	query   *stmt.Prepared
	by      []string      // the entries of the partition_by option
	table   *schema.Table // the exported table; nil when a query is exported
	columns []string      // explicit column list, or nil
	asOf    sql.TimePoint // FOR SYSTEM_TIME AS OF; Node is nil for the latest commit
}

func newCopyToIceberg(ctx context.Context, env *stmt.Env, p *stmt.Prepared, c *pg.CopyStmt, opt *Options) (*copyToIceberg, error) {
	ci := &copyToIceberg{address: c.Filename, query: p.Inner, by: opt.PartitionBy}
	if c.Relation != nil {
		known, err := object.RequireRelation(ctx, env, c.Relation)
		if err != nil {
			return nil, err
		}
		if known.Table != nil && known.Store == nil && known.Offline == nil && !known.Temporary {
			// Only a plain permanent table is exported as a table. Any other relation, such as a
			// view, is exported like a query.
			ci.table = known.Table
		}
		if ci.table.Model().KeepsHistory() {
			if ci.asOf, err = copiedCommit(env, p.Parsed, c.Relation); err != nil {
				return nil, err
			}
		}
		if len(c.Attlist) > 0 {
			for _, x := range p.Inner.Columns {
				ci.columns = append(ci.columns, x.Name)
			}
		}
	}
	if ci.asOf.Node != nil {
		// Skip validation for now. With AS OF, the table's columns depend on the commit, which is
		// resolved at execution.
		return ci, nil
	}
	_, err := ci.shape(ci.table)
	return ci, err
}

// shape returns the Iceberg schema, sort order and partitioning for a version of the table, or for
// the query if t is nil.
func (ci *copyToIceberg) shape(t *schema.Table) (*iceberg.Shape, error) {
	s := &iceberg.Shape{Source: "a query"}
	if t == nil {
		for _, x := range ci.query.Columns {
			if x.Type.More > 0 {
				x.Type = schema.NestedOf(x.Type)
			}
			s.Columns = append(s.Columns, iceberg.Column{Name: x.Name, Type: x.Type, Source: x.Name})
		}
	} else {
		s.Source = "table " + strconv.Itoa(int(t.ID))
		for _, f := range t.Visible().Schema.Fields {
			if ci.columns == nil || slices.Contains(ci.columns, f.Name) {
				s.Columns = append(s.Columns, iceberg.Column{Name: f.Name, Type: f.Type, Source: "column " + strconv.Itoa(int(f.ID))})
			}
		}
		if x := t.Temporal(); x != nil {
			s.PeriodBounds = []string{x.ValidFrom, x.ValidTo, validTo, x.RowEnd}
		}
		order := t.Schema.PrimaryKey
		if x := t.Temporal(); x.SystemOnly() {
			order = x.Key
		} else if x != nil {
			if order = append(slices.Clone(x.Key), x.ValidFrom); x.Forward && ci.columns == nil {
				s.Columns = append(s.Columns, iceberg.Column{Name: validTo, Type: t.ValidType(), Source: validTo})
			}
		}
		s.Sort = orderOf(order, namesOf(s))
	}
	for _, text := range ci.by {
		by, err := iceberg.ParsePartition(text, namesOf(s))
		if err != nil {
			return nil, err
		}
		s.Partition = append(s.Partition, by)
	}
	return s, nil
}

// orderOf returns the indexes of the sort columns, or nil if one is not exported. Sorting makes
// equal rows produce identical files.
func orderOf(order, names []string) (out []int) {
	for _, name := range order {
		i := slices.Index(names, name)
		if i < 0 {
			return nil
		}
		out = append(out, i)
	}
	return out
}

func namesOf(s *iceberg.Shape) []string {
	out := make([]string, len(s.Columns))
	for i, c := range s.Columns {
		out[i] = c.Name
	}
	return out
}

// validTo names the computed end of a row's valid time in a FORWARD temporal table, in which a row
// stays valid until the next version of its key.
const validTo = "_valid_to"

// copiedCommit returns the system time at which a temporal table is copied.
func copiedCommit(env *stmt.Env, parsed *sql.Statement, r *pg.RangeVar) (sql.TimePoint, error) {
	if p := env.Settings.Parsed(); p.SystemTime != nil || p.ValidTime != nil {
		return sql.TimePoint{}, sqlerr.New(sqlerr.ObjectNotInState, "cannot copy a temporal table to Iceberg while system_time or valid_time is set").
			WithHint("Reset both settings. Use COPY %s FOR SYSTEM_TIME AS OF … to choose a commit.", r.Relname)
	}
	t := parsed.TimesOf(r)
	switch {
	case t == nil:
		return sql.TimePoint{}, nil
	case t.Valid != nil || t.System.Kind != sql.TimeAsOf || t.System.Current:
		return sql.TimePoint{}, sqlerr.New(sqlerr.FeatureNotSupported,
			"COPY to Iceberg does not support time clauses other than FOR SYSTEM_TIME AS OF").At(t.At).
			WithHint("Use COPY (SELECT …) TO to copy the result of a query.")
	}
	return t.System.From, nil
}

// Execute implements stmt.Statement.
func (ci *copyToIceberg) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.ReprepareIfStale(ctx, p); err != nil {
		return err
	}
	ci = p.Statement.(*copyToIceberg)
	if err := env.Replan(ctx, ci.query); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	store, prefix, err := openDestination(ex.Ctx, env, ci.address)
	if err != nil {
		return fileError(ci.address, err)
	}
	defer store.Close()
	t, err := iceberg.Open(ex.Ctx, store, prefix)
	if err != nil {
		return ex.ClientError(fileError(ci.address, err))
	}
	n, err := ci.snapshot(env, ex, t, params)
	if err != nil {
		return ex.ClientError(fileError(ci.address, err))
	}
	ex.Tag = "COPY " + strconv.FormatInt(n, 10)
	return nil
}

// snapshot writes the rows as a snapshot of t and returns their number.
func (ci *copyToIceberg) snapshot(env *stmt.Env, ex *stmt.Execution, t *iceberg.Table, params []column.Value) (n int64, err error) {
	state, then := &iceberg.Snapshot{At: env.Now()}, ci.table
	if ci.table.Model().KeepsHistory() {
		if state, then, err = ci.commit(env, ex); err != nil {
			return 0, err
		}
		latest, err := t.LatestSnapshot()
		if err != nil {
			return 0, err
		}
		// Without AS OF, success means that readers of the Iceberg table see the exported rows.
		if ci.asOf.Node == nil && state.ID < latest {
			return 0, sqlerr.New(sqlerr.ObjectNotInState, "the Iceberg table has snapshot %d, which is later than any commit of table %q in this transaction's view",
				latest, catalog.BaseName(ci.table.Name)).
				WithHint("Retry in a new transaction. If the cluster has been restored to an earlier time, or the snapshot is from another table, use a different location.")
		}
	}
	shape, err := ci.shape(then)
	if err != nil {
		return 0, err
	}
	w, err := t.Writer(ex.Ctx, shape, state)
	if err != nil {
		return 0, err
	}
	if n, there, err := w.Has(ex.Ctx, state); there || err != nil {
		return n, err
	}
	rows := ci.query
	if ci.table != nil {
		if rows, err = env.Prepare(ex.Ctx, ci.tableQuery(env, shape, w.Partitions(), state.ID), nil); err != nil {
			return 0, err
		}
		params = nil
	} else if rows.Constants != nil {
		params = rows.Constants
	}
	held := resource.Reservation{Account: ex.Memory}
	err = env.ForEachBatch(ex, rows, params, func(b *column.Batch) error {
		n += int64(b.N)
		if err := w.Add(ex.Ctx, b); err != nil {
			return err
		}
		return held.Set(w.Size())
	})
	if err != nil {
		return 0, err
	}
	return n, w.Commit(ex.Ctx, state)
}

// tableQuery builds the query that reads the table as of a commit, ordered by partition and sort
// key. The query bypasses access control, so the caller must have checked that the session may read
// every row.
func (ci *copyToIceberg) tableQuery(env *stmt.Env, shape *iceberg.Shape, by []iceberg.Partition, commit int64) *sql.Statement {
	var b sql.Builder
	var q sql.Select
	for _, name := range namesOf(shape) {
		q.Columns = append(q.Columns, sql.Column(name))
	}
	table := env.TableRef(ci.table, "")
	switch {
	case !ci.table.Model().KeepsHistory():
	case commit == 0: // No commit has written to the table.
		q.Limit = sql.Int(0)
	default:
		table = b.WithTimes(table, sql.Times{System: &sql.TimeClause{Kind: sql.TimeAsOf, From: sql.Version(uint64(commit))}})
	}
	q.From = sql.From(table)
	if len(shape.Sort) == 0 || q.Limit != nil {
		return syntax.Unguarded(b.Statement(q.Node()))
	}
	for _, p := range by {
		key := q.Columns[p.Column]
		if p.Transform != "identity" {
			if shape.Columns[p.Column].Type.ID == schema.TypeTimestampTZ {
				// Iceberg computes time partitions in UTC.
				key = sql.Call("timezone", sql.String("UTC"), key)
			}
			key = sql.Call("date_trunc", sql.String(p.Transform), key)
		}
		q.OrderBy = append(q.OrderBy, key)
	}
	for _, i := range shape.Sort {
		q.OrderBy = append(q.OrderBy, q.Columns[i])
	}
	return syntax.Unguarded(b.Statement(q.Node()))
}

// commit describes the table's last commit at or before the requested time, and returns the table's
// definition at that commit. The snapshot ID is 0 if there is no commit yet.
func (ci *copyToIceberg) commit(env *stmt.Env, ex *stmt.Execution) (*iceberg.Snapshot, *schema.Table, error) {
	log := env.Txn.Writer
	if log == nil {
		return nil, nil, sqlerr.Unsupported("COPY of a temporal table to Iceberg on this server")
	}
	if wait := env.CatchUpFunc(ex); wait != nil { // the query would wait too, but only after its commit has been chosen
		if _, err := wait(); err != nil {
			return nil, nil, err
		}
	}
	to := env.Txn.BaseCommit()
	if ci.asOf.Node != nil {
		var err error
		if to, err = history.CommitAt(env, ex, ci.table.ID, ci.asOf); err != nil {
			return nil, nil, err
		}
	}
	state := &iceberg.Snapshot{At: env.Now(), Tags: map[string]int64{}}
	commits := log.Log()
	lastCommit := func(upTo uint64) uint64 {
		if t := commits.State.Tables[ci.table.ID]; t != nil {
			return t.LastCommit(upTo)
		}
		return 0
	}
	c, err := commits.Record(ex.Ctx, lastCommit(to))
	if err != nil {
		return nil, nil, err
	}
	if c != nil {
		state.ID, state.Mark, state.At = int64(c.Number), hex.EncodeToString(c.Hash), time.UnixMicro(c.TimeMicros)
		state.Summary = map[string]string{
			"alluvium.commit": strconv.FormatUint(c.Number, 10), "alluvium.committed-at": state.At.UTC().Format(time.RFC3339Nano),
			"alluvium.author": c.Author, "alluvium.message": c.Message,
		}
	}
	for o := range env.Catalog().Tags().All() {
		tag, err := catalog.ParseTag(o)
		if err != nil {
			return nil, nil, err
		}
		if n := lastCommit(tag.Commit); n > 0 {
			state.Tags[o.Name] = int64(n)
		}
	}
	switch {
	case state.ID == 0 && ci.asOf.Node != nil:
		return nil, nil, sqlerr.New(sqlerr.UnknownCommit, "nothing to copy: table %q had not been written to as of commit %d",
			catalog.BaseName(ci.table.Name), to)
	case state.ID == 0:
		return state, ci.table, nil
	}
	then, err := log.TableAtCommit(ci.table.ID, uint64(state.ID))
	return state, then, err
}
