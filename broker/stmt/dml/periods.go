package dml

import (
	"context"
	"math"
	"slices"
	"sort"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Temporal tables are append-only. PUT INTO and COPY are blind writes: a row overrides the earlier
// versions of its key during its valid-time period. The other statements read before they write.
// INSERT checks for overlaps, and UPDATE and DELETE derive new versions from stored ones. Such a
// statement records the commit as of which it read, and conflicts with any later commit that writes
// one of the same keys.

// checkPut rejects PUT INTO for tables that keep no history.
func checkPut(parsed *sql.Statement, t *schema.Table, n *pg.InsertStmt) error {
	if t.Model() != schema.ModelTemporal && parsed.IsPut() {
		return sqlerr.New(sqlerr.WrongObjectType, "cannot use PUT INTO because %q is not a temporal table",
			catalog.BaseName(t.Name)).
			At(int(n.Relation.Location)).
			WithHint("Use INSERT instead.")
	}
	return nil
}

// NormalizePeriods validates the key and the valid time of rows for a temporal table. A NULL end
// becomes infinity, and an empty period is an error.
func NormalizePeriods(ctx *fn.Context, t *schema.Table, rows *column.Batch) error {
	x := t.Temporal()
	if x == nil {
		return nil
	}
	for _, name := range append(slices.Clone(x.Key), x.ValidFrom) {
		if i := t.Schema.Index(name); i >= 0 && rows.Cols[i].HasNulls() {
			return constraint.NotNullError(t, &t.Schema.Fields[i])
		}
	}
	if x.ValidFrom == "" {
		return nil
	}
	from := rows.Cols[t.Schema.Index(x.ValidFrom)]
	to := column.NewConst(infinityOf(from), from.N) // a row of a FORWARD table ends there at the latest
	if at := t.Schema.Index(x.ValidTo); at >= 0 {
		if rows.Cols[at].HasNulls() {
			rows.Cols[at] = nullToInfinity(rows.Cols[at])
		}
		to = rows.Cols[at]
	}
	row := firstEmpty(from.Flatten(), to.Flatten())
	if row < 0 {
		return nil
	}
	if x.Forward {
		return sqlerr.New(sqlerr.InvalidPeriod, "invalid period in a row of table %q: valid time cannot start at infinity", catalog.BaseName(t.Name))
	}
	return sqlerr.New(sqlerr.InvalidPeriod, "invalid period in a row of table %q: end %s is not after start %s", catalog.BaseName(t.Name),
		textio.FormatValue(ctx, to.Value(row)), textio.FormatValue(ctx, from.Value(row))).
		WithHint("The end of a period is exclusive. A row without an end is valid until another row supersedes it.")
}

// withSplitChecks calls apply, which adds the rows of w to the transaction. In a temporal table, a
// new row shortens or splits the valid-time period of any stored row that it partly overlaps, so
// withSplitChecks then validates the generated columns and CHECK constraints of the remaining
// pieces. This makes even a PUT, which otherwise reads nothing, depend on stored rows, so conflict
// detection is enabled for it (see setBase).
func (w *tableWriter) withSplitChecks(ex *stmt.Execution, apply func() error) error {
	checks, generated := constraint.SplitChecks(w.table), constraint.SplitColumns(w.table)
	if len(checks)+len(generated) == 0 {
		return apply()
	}
	if w.read == nil {
		w.setBase()
	}
	return w.env.Txn.Atomically(ex.Ctx, func() error {
		if err := apply(); err != nil {
			return err
		}
		if err := constraint.CheckSplitColumns(w.env, ex, w.table, generated, w.read.Keys()); err != nil || len(checks) == 0 {
			return err
		}
		return constraint.CheckSplitRows(w.env, ex, w.table, checks)
	})
}

// firstEmpty returns the first row whose period is empty, or -1.
func firstEmpty(from, to *column.Vector) int {
	if from.Kind() == schema.KindInt32 {
		return firstNotLess(from.Int32s[:from.N], to.Int32s)
	}
	return firstNotLess(from.Int64s[:from.N], to.Int64s)
}

func firstNotLess[T int32 | int64](a, b []T) int {
	for i, x := range a {
		if x >= b[i] {
			return i
		}
	}
	return -1
}

// infinityOf returns infinity in the type of v, which holds dates or timestamps.
func infinityOf(v *column.Vector) column.Value {
	if v.Kind() == schema.KindInt32 {
		return column.IntValue(v.Type, math.MaxInt32)
	}
	return column.IntValue(v.Type, math.MaxInt64)
}

func nullToInfinity(v *column.Vector) *column.Vector {
	out := column.New(v.Type, v.N)
	for i := range v.N {
		x := v.Value(i)
		if x.Null {
			x = infinityOf(v)
		}
		out.Append(x)
	}
	return out
}

// checkNoOverlap rejects rows for a temporal table that overlap a stored version of their key, or
// each other.
func checkNoOverlap(env *stmt.Env, ex *stmt.Execution, t *schema.Table, rows *column.Batch) error {
	if rows.N == 0 {
		return nil
	}
	earlier := newPeriodIndex(ex, t, rows)
	taken := func(row int) error { return earlier.overlapError(ex.FnCtx, t, row) }
	for i := range rows.N {
		if earlier.overlaps(i) {
			return taken(i)
		}
		earlier.add(i)
	}
	return eachConflict(env, ex, t, rows, false, sql.Int(1), func(b *column.Batch) error { return taken(int(b.Cols[0].Value(0).I)) })
}

// overlapError returns the error for a row that overlaps another version of its key.
func (pi *periodIndex) overlapError(ctx *fn.Context, table *schema.Table, row int) error {
	key := constraint.DescribeKey(ctx, table.Temporal().Key, pi.keys, row)
	if pi.from == nil {
		name := table.PrimaryKeyName()
		return sqlerr.New(sqlerr.UniqueViolation, "duplicate key value violates unique constraint %q", name).
			WithDetail("%s already exists.", key).On(constraint.ErrorFields(table, "", name))
	}
	_, name := schema.SplitSchema(table.Name)
	e := sqlerr.New(sqlerr.PeriodTaken, "%s of table %q already has a value for that valid time", key, name).
		WithHint("Use PUT INTO to replace the value. The previous value remains in the history.")
	if pi.to == nil {
		return e.WithDetail("The row is valid from %s.", textio.FormatValue(ctx, pi.from.Value(row)))
	}
	return e.WithDetail("The row is valid from %s to %s.", textio.FormatValue(ctx, pi.from.Value(row)), textio.FormatValue(ctx, pi.to.Value(row)))
}

// addAll adds the rows of another batch, and returns false if one overlaps an earlier row.
func (pi *periodIndex) addAll(table *schema.Table, rows *column.Batch) bool {
	pi.setRows(table, rows)
	for i := range rows.N {
		if pi.overlaps(i) {
			return false
		}
		pi.add(i)
	}
	return true
}

// spans is a sorted list of disjoint half-open intervals.
type spans [][2]int64

const spanBytes = 16

func (s spans) firstEndingAfter(at int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i][1] > at })
}

func (s spans) overlaps(from, to int64) bool {
	i := s.firstEndingAfter(from)
	return i < len(s) && s[i][0] < to
}

func (s spans) cover(from, to int64) bool {
	i := s.firstEndingAfter(from)
	return i < len(s) && s[i][0] <= from && s[i][1] >= to
}

// gaps returns the parts of [from, to) that no span covers.
func (s spans) gaps(from, to int64) (out spans) {
	for _, x := range s[s.firstEndingAfter(from):] {
		if x[0] >= to {
			break
		}
		if from < x[0] {
			out = append(out, [2]int64{from, x[0]})
		}
		from = x[1]
	}
	if from < to {
		out = append(out, [2]int64{from, to})
	}
	return out
}

// add inserts a span, and merges it with those that it touches. Adding spans in descending order takes
// quadratic time, so add calls sqlerr.Abort if ctx is canceled.
func (s *spans) add(ctx context.Context, from, to int64) {
	if ctx.Err() != nil {
		sqlerr.Abort(context.Cause(ctx))
	}
	lo := sort.Search(len(*s), func(i int) bool { return (*s)[i][1] >= from })
	hi := lo
	for ; hi < len(*s) && (*s)[hi][0] <= to; hi++ {
		from, to = min(from, (*s)[hi][0]), max(to, (*s)[hi][1])
	}
	*s = slices.Replace(*s, lo, hi, [2]int64{from, to})
}

// periodIndex detects rows of one statement that have the same key and overlapping valid time.
type periodIndex struct {
	ex   *stmt.Execution
	keys []*column.Vector
	// from and to hold the start and end of each row's valid-time period. from is nil for a table
	// without valid time, and to is nil if each period is a single instant.
	from, to *column.Vector
	added    map[string]*spans
	buf      []byte
	size     int64 // estimated bytes of added
	charge   resource.Buffers
}

func newPeriodIndex(ex *stmt.Execution, t *schema.Table, rows *column.Batch) *periodIndex {
	pi := &periodIndex{ex: ex, added: map[string]*spans{}}
	pi.setRows(t, rows)
	return pi
}

// setRows sets the batch that row numbers refer to.
func (pi *periodIndex) setRows(t *schema.Table, rows *column.Batch) {
	k := conflictKeyOf(t)
	if k.from != "" {
		pi.from = rows.Cols[t.Schema.Index(k.from)]
	}
	if k.to != "" {
		pi.to = rows.Cols[t.Schema.Index(k.to)]
	}
	pi.keys = nil
	for _, name := range k.key {
		pi.keys = append(pi.keys, rows.Cols[t.Schema.Index(name)])
	}
}

func (pi *periodIndex) of(row int) (from, to int64) {
	if pi.from == nil {
		return 0, 1
	}
	if from = pi.from.Value(row).I; pi.to == nil {
		return from, from + 1
	}
	return from, pi.to.Value(row).I
}

// overlaps reports whether a row with the same key and an overlapping period has already been
// added.
func (pi *periodIndex) overlaps(row int) bool {
	pi.buf = rel.AppendRowKey(pi.buf[:0], pi.keys, row)
	s := pi.added[string(pi.buf)]
	from, to := pi.of(row)
	return s != nil && s.overlaps(from, to)
}

// add records the key and period of a row. It calls sqlerr.Abort if the statement is canceled or out of memory.
func (pi *periodIndex) add(row int) {
	pi.buf = rel.AppendRowKey(pi.buf[:0], pi.keys, row)
	s := pi.added[string(pi.buf)]
	if s == nil {
		const entryBytes = 96 // the map entry and the slice header
		pi.grow(entryBytes + len(pi.buf))
		s = &spans{}
		pi.added[string(pi.buf)] = s
	}
	from, to := pi.of(row)
	before := cap(*s)
	s.add(pi.ex.Ctx, from, to)
	pi.grow(spanBytes * (cap(*s) - before))
}

// grow charges the statement for n more bytes, for as long as pi is reachable.
func (pi *periodIndex) grow(n int) {
	pi.size += int64(n)
	if err := pi.charge.Cover(pi.ex.Memory, pi.size); err != nil {
		sqlerr.Abort(err)
	}
}

// appendCut appends a copy of a row to dst, with its valid-time period replaced by [part[0],
// part[1]).
func (pi *periodIndex) appendCut(table *schema.Table, dst, rows *column.Batch, row int, part [2]int64) {
	by := conflictKeyOf(table)
	for c, v := range rows.Cols {
		switch table.Schema.Fields[c].Name {
		case by.from:
			dst.Cols[c].Append(column.IntValue(v.Type, part[0]))
		case by.to:
			dst.Cols[c].Append(column.IntValue(v.Type, part[1]))
		default:
			dst.Cols[c].AppendFrom(v, row)
		}
	}
	dst.N++
}
