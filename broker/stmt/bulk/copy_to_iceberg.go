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
	k := &copyToIceberg{address: c.Filename, query: p.Inner, by: opt.PartitionBy}
	if c.Relation != nil {
		known, err := object.RequireRelation(ctx, env, c.Relation)
		if err != nil {
			return nil, err
		}
		if known.Table != nil && known.Store == nil && known.Offline == nil && !known.Temporary {
			// Only a plain permanent table is exported as a table. Any other relation, such as a
			// view, is exported like a query.
			k.table = known.Table
		}
		if k.table.Model() == schema.ModelTemporal {
			if k.asOf, err = copiedCommit(env, p.Parsed, c.Relation); err != nil {
				return nil, err
			}
		}
		if len(c.Attlist) > 0 {
			for _, x := range p.Inner.Columns {
				k.columns = append(k.columns, x.Name)
			}
		}
	}
	if k.asOf.Node != nil {
		// Skip validation for now. With AS OF, the table's columns depend on the commit, which is
		// resolved at execution.
		return k, nil
	}
	_, err := k.shape(k.table)
	return k, err
}

// shape returns the Iceberg schema, sort order and partitioning for a version of the table, or for
// the query if t is nil.
func (k *copyToIceberg) shape(t *schema.Table) (*iceberg.Shape, error) {
	s := &iceberg.Shape{Source: "a query"}
	if t == nil {
		for _, x := range k.query.Columns {
			s.Columns = append(s.Columns, iceberg.Column{Name: x.Name, Type: x.Type, Source: x.Name})
		}
	} else {
		s.Source = "table " + strconv.Itoa(int(t.ID))
		for _, f := range t.Visible().Schema.Fields {
			if k.columns == nil || slices.Contains(k.columns, f.Name) {
				s.Columns = append(s.Columns, iceberg.Column{Name: f.Name, Type: f.Type, Source: "column " + strconv.Itoa(int(f.ID))})
			}
		}
		order := t.Schema.PrimaryKey
		if x := t.Temporal(); x.SystemOnly() {
			order = x.Key
		} else if x != nil {
			if order = append(slices.Clone(x.Key), x.ValidFrom); x.Forward && k.columns == nil {
				s.Columns = append(s.Columns, iceberg.Column{Name: validTo, Type: t.ValidType(), Source: validTo})
			}
		}
		s.Sort = orderOf(order, namesOf(s))
	}
	for _, text := range k.by {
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
	if k := env.Settings.Parsed(); k.SystemTime != nil || k.ValidTime != nil {
		return sql.TimePoint{}, sqlerr.New(sqlerr.ObjectNotInState, "cannot copy a temporal table to Iceberg while system_time or valid_time is set").
			WithHint("Reset both settings. Use COPY %s FOR SYSTEM_TIME AS OF … to choose a commit.", r.Relname)
	}
	t := parsed.TimesOf(r)
	switch {
	case t == nil:
		return sql.TimePoint{}, nil
	case t.Valid != nil || t.System.Kind != sql.TimeAsOf || t.System.Current:
		return sql.TimePoint{}, sqlerr.New(sqlerr.FeatureNotSupported, "COPY to Iceberg does not support time clauses other than FOR SYSTEM_TIME AS OF").At(t.At).
			WithHint("Use COPY (SELECT …) TO to copy the result of a query.")
	}
	return t.System.From, nil
}

// Execute implements stmt.Statement.
func (k *copyToIceberg) Execute(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.ReprepareIfStale(ctx, p); err != nil {
		return err
	}
	k = p.Statement.(*copyToIceberg)
	if err := env.Replan(ctx, k.query); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, r, p.Text(), false)
	store, prefix, err := env.Files.Open(r.Ctx, k.address)
	if err != nil {
		return fileError(k.address, err)
	}
	defer store.Close()
	t, err := iceberg.Open(r.Ctx, store, prefix)
	if err != nil {
		return r.ClientError(fileError(k.address, err))
	}
	n, err := k.snapshot(env, r, t, params)
	if err != nil {
		return r.ClientError(fileError(k.address, err))
	}
	r.Tag = "COPY " + strconv.FormatInt(n, 10)
	return nil
}

// snapshot writes the rows as a snapshot of t and returns their number.
func (k *copyToIceberg) snapshot(env *stmt.Env, r *stmt.Execution, t *iceberg.Table, params []column.Value) (n int64, err error) {
	state, then := &iceberg.Snapshot{At: env.Now()}, k.table
	if k.table.Model() == schema.ModelTemporal {
		if state, then, err = k.commit(env, r); err != nil {
			return 0, err
		}
	}
	shape, err := k.shape(then)
	if err != nil {
		return 0, err
	}
	w, err := t.Writer(r.Ctx, shape, state)
	if err != nil {
		return 0, err
	}
	if n, there, err := w.Has(r.Ctx, state); there || err != nil {
		return n, err
	}
	rows := k.query
	if k.table != nil {
		if rows, err = env.Prepare(r.Ctx, k.tableQuery(env, shape, w.Partitions(), state.ID), nil); err != nil {
			return 0, err
		}
		params = nil
	} else if rows.Constants != nil {
		params = rows.Constants
	}
	held := resource.Reservation{Account: r.Memory}
	err = env.ForEachBatch(r, rows, params, func(b *column.Batch) error {
		n += int64(b.N)
		if err := w.Add(r.Ctx, b); err != nil {
			return err
		}
		return held.Set(w.Size())
	})
	if err != nil {
		return 0, err
	}
	return n, w.Commit(r.Ctx, state)
}

// tableQuery builds the query that reads the table as of a commit, ordered by partition and sort
// key. The query bypasses access control, so the caller must have checked that the session may read
// every row.
func (k *copyToIceberg) tableQuery(env *stmt.Env, shape *iceberg.Shape, by []iceberg.Partition, commit int64) *sql.Statement {
	var b sql.Builder
	var q sql.Select
	for _, name := range namesOf(shape) {
		q.Columns = append(q.Columns, sql.Column(name))
	}
	table := env.TableRef(k.table, "")
	switch {
	case k.table.Model() != schema.ModelTemporal:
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
func (k *copyToIceberg) commit(env *stmt.Env, r *stmt.Execution) (*iceberg.Snapshot, *schema.Table, error) {
	log := env.Txn.Writer
	if log == nil {
		return nil, nil, sqlerr.Unsupported("COPY of a temporal table to Iceberg on this server")
	}
	to := env.Txn.BaseCommit()
	if k.asOf.Node != nil {
		var err error
		if to, err = history.CommitAt(env, r, k.asOf); err != nil {
			return nil, nil, err
		}
	}
	state := &iceberg.Snapshot{At: env.Now(), Tags: map[string]int64{}}
	commits := log.Log()
	lastCommit := func(upTo uint64) uint64 {
		if t := commits.State.Tables[k.table.ID]; t != nil {
			return t.LastCommit(upTo)
		}
		return 0
	}
	c, err := commits.Record(r.Ctx, lastCommit(to))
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
	for _, o := range env.Catalog().Objects() {
		if o.Kind != catalog.KindTag {
			continue
		}
		tag, err := catalog.ParseTag(o)
		if err != nil {
			return nil, nil, err
		}
		if n := lastCommit(tag.Commit); n > 0 {
			state.Tags[o.Name] = int64(n)
		}
	}
	switch {
	case state.ID == 0 && k.asOf.Node != nil:
		return nil, nil, sqlerr.New(sqlerr.UnknownCommit, "nothing to copy: table %q had not been written to as of commit %d", catalog.BaseName(k.table.Name), to)
	case state.ID == 0:
		return state, k.table, nil
	}
	then, err := log.TableAtCommit(k.table.ID, uint64(state.ID))
	return state, then, err
}
