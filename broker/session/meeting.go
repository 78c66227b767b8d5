package session

import (
	"slices"
	"sort"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// conflictAction says which rows a statement does not write to a table whose rows are only added.
type conflictAction uint8

const (
	noConflictAction conflictAction = iota
	doNothing                       // INSERT … ON CONFLICT DO NOTHING: those at whose time the key has a value
	skipUnchanged                   // PUT … SKIP UNCHANGED: those that say what is known already
	// doUpdate: INSERT … ON CONFLICT DO UPDATE. What is known of a key at the time of a row changes, and the
	// row is written for the rest of its time.
	doUpdate
)

// resolveConflictAction reads what a statement says of rows that meet others in a table whose rows are only added.
func (ins *insertPlan) resolveConflictAction(parsed *sql.Statement, n *pg.InsertStmt) error {
	c, t := n.OnConflictClause, ins.table
	ins.rejectOverlaps = !parsed.Puts() && t.Temporal() != nil
	if parsed.SkipsUnchanged() {
		ins.action = skipUnchanged
	}
	if c == nil {
		return nil
	}
	if parsed.Puts() {
		return sqlerr.New(sqlerr.SyntaxError, "PUT INTO does not accept ON CONFLICT").At(int(c.Location)).
			WithDetail("PUT INTO always replaces the existing values for the given key and valid time.")
	}
	if named := c.Infer.GetIndexElems(); c.Infer != nil && (t.Temporal() != nil || c.Infer.Conname != schema.PrimaryKeyName(t.Name)) {
		var key []string
		for _, e := range named {
			if i, err := t.Schema.Lookup(e.GetIndexElem().GetName(), false); err == nil && i >= 0 {
				key = append(key, t.Schema.Fields[i].Name)
			}
		}
		if slices.Sort(key); !slices.Equal(key, slices.Sorted(slices.Values(conflictKeyOf(t).key))) {
			return sqlerr.New("42P10", "the ON CONFLICT target must be the key of table %q", baseName(t.Name)).At(int(c.Location))
		}
	}
	ins.rejectOverlaps = false
	if c.Action != pg.OnConflictAction_ONCONFLICT_UPDATE {
		ins.action = doNothing
		return nil
	}
	if c.Infer == nil {
		return noArbiter(c)
	}
	if c.WhereClause != nil || !ins.allExcluded(parsed, c.TargetList) {
		ins.action = doUpdate
	}
	return nil // else it is PUT INTO
}

// allExcluded tells whether SET gives all columns that are neither of the key nor valid time the values of the new
// row.
func (ins *insertPlan) allExcluded(parsed *sql.Statement, set []*pg.Node) bool {
	cols, err := columnsOf(parsed, ins.table, set)
	if err != nil {
		return false
	}
	x := conflictKeyOf(ins.table)
	for i := range ins.table.Schema.Fields {
		name := ins.table.Schema.Fields[i].Name
		at := slices.Index(cols, i)
		if at < 0 && x.has(name) {
			continue
		}
		if at < 0 {
			return false
		}
		from := set[at].GetResTarget().GetVal().GetColumnRef().GetFields()
		if len(from) != 2 || from[0].GetString_().GetSval() != excluded || from[1].GetString_().GetSval() != set[at].GetResTarget().Name {
			return false
		}
	}
	return true
}

// applyConflictAction has k write, of the rows that it holds, those that are not to be left out.
func (ins *insertPlan) applyConflictAction(env *Env, r *Execution, k *tableWriter, params []column.Value) error {
	rows := k.rows
	k.keys.release()
	k.rows, k.keys, k.bufferOnly = nil, nil, false
	if rows == nil {
		return nil
	}
	met := make([]spans, rows.N)
	err := eachConflict(env, r, ins.table, rows, ins.action == skipUnchanged, nil, func(b *column.Batch) error {
		for i := range b.N {
			met[b.Cols[0].Value(i).I].add(b.Cols[1].Value(i).I, b.Cols[2].Value(i).I)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if ins.action == doUpdate {
		return ins.changed.write(env, r, k, rows, met, params)
	}
	earlier := newPeriodIndex(ins.table, rows)
	fresh := rows.Where(func(i int) bool {
		from, to := earlier.of(i)
		out := len(met[i]) > 0 || earlier.overlaps(i)
		if ins.action == skipUnchanged {
			out = met[i].cover(from, to) && !earlier.overlaps(i)
		}
		if !out {
			earlier.add(i)
		}
		return !out
	})
	if fresh.N == 0 {
		return nil
	}
	return k.add(fresh)
}

// eachConflict calls f with what a table knows at the time of some rows, of their keys: the place of the row
// among them, and when what is known begins and ends; 0 and 1 where rows have no time. With same that is only what says the same as the row. limit
// may be nil.
func eachConflict(env *Env, r *Execution, t *schema.Table, rows *column.Batch, same bool, limit *pg.Node, f func(*column.Batch) error) error {
	if r.runner == nil {
		r.runner = env.openRunner(r, false)
	}
	places := column.New(schema.Int64, rows.N)
	for i := range rows.N {
		places.Append(column.IntValue(schema.Int64, int64(i)))
	}
	all := &column.Batch{N: rows.N, Cols: append(slices.Clone(rows.Cols), places)}
	var b sql.Builder
	x, table, v := conflictKeyOf(t), b.Alias("table"), batchRelation(&b, &all)
	stored, given := func(name string) *pg.Node { return sql.Column(table, name) }, make([]*pg.Node, len(t.Schema.Fields))
	for i := range given {
		given[i] = addColumn(&b, v, rows.Cols[i].Type)
	}
	sel := sql.Select{
		Columns: []*pg.Node{addColumn(&b, v, schema.Int64), stored("_valid_from"), stored("_valid_to")},
		From:    sql.From(env.tableRef(t, table), virtualRef(v.Name)),
		Limit:   limit,
	}
	switch from, to := t.Schema.Index(x.from), t.Schema.Index(x.to); {
	case x.from == "":
		sel.Columns[1], sel.Columns[2] = castNode(sql.Int(0), schema.Int64), castNode(sql.Int(1), schema.Int64)
	case x.to == "":
		sel.Where = []*pg.Node{sql.Equal(stored(x.from), given[from])}
	default:
		sel.Where = []*pg.Node{sql.Op(stored(x.from), "<", given[to]), sql.Op(stored(x.to), ">", given[from])}
	}
	for i := range given {
		switch field := t.Schema.Fields[i].Name; {
		case slices.Contains(x.key, field):
			sel.Where = append(sel.Where, sql.Equal(stored(field), given[i]))
		case same && !x.has(field):
			sel.Where = append(sel.Where, sql.NotDistinct(stored(field), given[i]))
		}
	}
	parsed := unguarded(b.Statement(sel.Node()))
	q, err := env.planIn(r.ctx, parsed, nil, true, withVirtual(env.catalog().In(env.settings.searchPath()), v))
	if err != nil {
		return err
	}
	return env.forEachBatch(r, &Prepared{Parsed: parsed, query: q, Columns: q.Columns, catalogVersion: env.txn.catalogVersion()}, nil, f)
}

// spans are stretches of time, ascending and apart from each other.
type spans [][2]int64

// firstEndingAfter returns the first of them that ends behind a moment.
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

// gaps returns the parts of a stretch of time that are in none of them.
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

func (s *spans) add(from, to int64) {
	lo := sort.Search(len(*s), func(i int) bool { return (*s)[i][1] >= from })
	hi := lo
	for ; hi < len(*s) && (*s)[hi][0] <= to; hi++ {
		from, to = min(from, (*s)[hi][0]), max(to, (*s)[hi][1])
	}
	*s = slices.Replace(*s, lo, hi, [2]int64{from, to})
}

// periodIndex tells when rows are true, and which of them meet earlier ones of their key.
type periodIndex struct {
	keys []*column.Vector
	// from is nil for a table without valid time, to where a row says something of one moment.
	from, to *column.Vector
	added    map[string]*spans
	buf      []byte
}

func newPeriodIndex(t *schema.Table, rows *column.Batch) *periodIndex {
	x := conflictKeyOf(t)
	out := &periodIndex{added: map[string]*spans{}}
	if x.from != "" {
		out.from = rows.Cols[t.Schema.Index(x.from)]
	}
	if x.to != "" {
		out.to = rows.Cols[t.Schema.Index(x.to)]
	}
	for _, name := range x.key {
		out.keys = append(out.keys, rows.Cols[t.Schema.Index(name)])
	}
	return out
}

func (t *periodIndex) of(row int) (from, to int64) {
	if t.from == nil {
		return 0, 1
	}
	if from = t.from.Value(row).I; t.to == nil {
		return from, from + 1
	}
	return from, t.to.Value(row).I
}

// overlaps tells whether a row that was added is of the same key and has a part of the time of this one.
func (t *periodIndex) overlaps(row int) bool {
	t.buf = rel.AppendRowKey(t.buf[:0], t.keys, row)
	s := t.added[string(t.buf)]
	from, to := t.of(row)
	return s != nil && s.overlaps(from, to)
}

func (t *periodIndex) add(row int) {
	t.buf = rel.AppendRowKey(t.buf[:0], t.keys, row)
	s := t.added[string(t.buf)]
	if s == nil {
		s = &spans{}
		t.added[string(t.buf)] = s
	}
	from, to := t.of(row)
	s.add(from, to)
}
