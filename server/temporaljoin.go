package server

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal"
)

// lookUp tells a query which keys a join looks up at which moments, if it does: what is true then is a small part of a
// table. The join still compares the times.
func (t *temporalTable) lookUp(q *temporal.Query, leaf *plan.Leaf, rows int) error {
	if t.cols.Forward() {
		return nil
	}
	for i := range leaf.Joins {
		j := &leaf.Joins[i]
		if j.Table == nil || j.Kind != plan.JoinInner && j.Kind != plan.JoinSemi || j.Table.Rows().N > rows/fewLooks {
			continue
		}
		keys, x := t.keyOf(leaf, j), t.lookerOf(leaf, i)
		if keys == nil || x.at < 0 {
			continue
		}
		var err error
		q.Keys, q.Parts, err = t.Moments(keys, j.Table.Rows().Cols[x.at], j.Table.Rows().N)
		return err
	}
	return nil
}

// fewLooks is the part of a table's rows up to which moments are looked up one by one.
const fewLooks = 8

// keyOf returns the columns that a join compares the key of the table with, nil if these are not all of it.
func (t *temporalTable) keyOf(leaf *plan.Leaf, j *plan.LeafJoin) []*column.Vector {
	out := make([]*column.Vector, len(t.cols.Key))
	for n, e := range j.Keys {
		c, ok := e.(*plan.ColRef)
		if !ok {
			continue
		}
		v := j.Table.Rows().Cols[j.BuildKeys[n]]
		for i, id := range t.cols.Key {
			if leaf.Cols[c.Index].ID == id && scan.SameValues(leaf.Cols[c.Index].Type, v.Type) {
				out[i] = v
			}
		}
	}
	for _, v := range out {
		if v == nil {
			return nil
		}
	}
	return out
}

// looker is what a join compares with the times of a temporal table.
type looker struct {
	// at is the column of the other side that lies within the valid time of each row that the join gives, and known the
	// one that says as of which moment of system time; -1 for none.
	at, known int
	rest      []plan.Expr // conditions beside
}

// lookerOf returns what a join looks up. Of a leaf that reads one state of the table, known is -1.
func (t *temporalTable) lookerOf(leaf *plan.Leaf, join int) looker {
	out, conds := looker{at: -1, known: -1}, plan.Conjuncts(leaf.Joins[join].Residual)
	pairs := make([]timeCond, len(conds))
	for i, e := range conds {
		pairs[i] = t.timeCond(leaf, join, e)
	}
	both := func(a, z timeCond) bool { return slices.Contains(pairs, a) && slices.Contains(pairs, z) }
	for _, c := range pairs {
		switch {
		case c.of == temporal.ValidFrom && both(c, timeCond{temporal.ValidTo, c.col}):
			out.at = c.col
		case c.of == temporal.SystemFrom && !leaf.Temporal.System.AsOf && both(c, timeCond{temporal.SystemTo, c.col}):
			out.known = c.col
		}
	}
	for i, c := range pairs {
		valid, system := c.of == temporal.ValidFrom || c.of == temporal.ValidTo, c.of == temporal.SystemFrom || c.of == temporal.SystemTo
		if !(valid && c.col == out.at || system && c.col == out.known) {
			out.rest = append(out.rest, conds[i])
		}
	}
	return out
}

// timeCond is a condition that column col of a join's other side is not before the beginning, or is before the end, of one
// of the times of a row.
type timeCond struct {
	of  temporal.ExtraKind
	col int
}

// noTime is a condition about something else.
var noTime = timeCond{temporal.Asker, -1}

func (t *temporalTable) timeCond(leaf *plan.Leaf, join int, e plan.Expr) timeCond {
	or, ok := e.(*plan.Or)
	if !ok {
		if c := t.compared(leaf, join, e); c.of != temporal.SystemTo {
			return c
		}
		return noTime // by itself it leaves out what is still known, whose end is NULL
	}
	if len(or.Args) != 2 {
		return noTime
	}
	null, ok := or.Args[0].(*plan.IsNull)
	if !ok || null.Negated {
		return noTime
	}
	end, ok := null.Arg.(*plan.ColRef)
	if c := t.compared(leaf, join, or.Args[1]); ok && c.of == temporal.SystemTo && leaf.Cols[end.Index].Pseudo == "_sys_to" {
		return c
	}
	return noTime
}

// compared is timeCond for a comparison alone.
func (t *temporalTable) compared(leaf *plan.Leaf, join int, e plan.Expr) timeCond {
	c, ok := e.(*plan.Call)
	if !ok || len(c.Args) != 2 {
		return noTime
	}
	own, okOwn := c.Args[0].(*plan.ColRef)
	other, op := c.Args[1], c.Fn.Name
	if !okOwn || leaf.Cols[own.Index].Join != 0 {
		if own, okOwn = c.Args[1].(*plan.ColRef); !okOwn || leaf.Cols[own.Index].Join != 0 {
			return noTime
		}
		other, op = c.Args[0], map[string]string{">=": "<=", "<": ">"}[op]
	}
	col := &leaf.Cols[own.Index]
	system := col.Pseudo == "_sys_from" || col.Pseudo == "_sys_to"
	if cast, ok := other.(*plan.Cast); ok && system && cast.Typ.IsInteger() && cast.Arg.Type().IsInteger() {
		other = cast.Arg
	}
	with, ok := other.(*plan.ColRef)
	if !ok || leaf.Cols[with.Index].Join != uint32(join+1) || with.Typ != col.Type && !(system && with.Typ.IsInteger() && col.Type.IsInteger()) {
		return noTime
	}
	at := int(leaf.Cols[with.Index].BuildCol)
	switch {
	case op == "<=" && (col.Pseudo == "_valid_from" || col.ID == t.cols.From && col.ID != 0):
		return timeCond{temporal.ValidFrom, at}
	case op == ">" && (col.Pseudo == "_valid_to" || col.ID == t.cols.To && col.ID != 0):
		return timeCond{temporal.ValidTo, at}
	case op == "<=" && col.Pseudo == "_sys_from":
		return timeCond{temporal.SystemFrom, at}
	case op == ">" && col.Pseudo == "_sys_to":
		return timeCond{temporal.SystemTo, at}
	}
	return noTime
}

// manyLooks is the part of a table's rows from which on reading all events once costs less than looking up each moment.
const manyLooks = 512

// lookEach finds, for each row of the other side of a join, the one that is true of its key at its moment, and as it was known
// then if the row says when. It returns the leaf, which joins these by the number of the row, and nil if the leaf asks for
// something else. q is the query for the leaf as it was.
func (t *temporalTable) lookEach(fctx *fn.Context, st *clusterview.State, q *temporal.Query, leaf *plan.Leaf, segs []segment.Segment) (*plan.Leaf, []segment.Segment, error) {
	sys, rows := leaf.Temporal.System, rowsIn(segs)
	if t.cols.Forward() || sys.AsOf && sys.To > 0 || !sys.AsOf && (sys.From > 0 || sys.Shadowed || sys.Changes || leaf.Temporal.Base > 0) {
		return nil, nil, nil
	}
	for i := range leaf.Joins {
		j := &leaf.Joins[i]
		if j.Table == nil || j.Kind != plan.JoinInner || len(j.Keys) != len(t.cols.Key) || j.Table.Rows().N > rows || j.Table.Rows().N < rows/manyLooks {
			continue
		}
		keys, x := t.keyOf(leaf, j), t.lookerOf(leaf, i)
		if keys == nil || x.at < 0 || (x.known < 0) != sys.AsOf {
			continue
		}
		with := j.Table.Rows()
		if err := fctx.Memory.Take(join.Need(with.N) + 8*int64(with.N)); err != nil {
			return nil, nil, err
		}
		looks, own := &temporal.Looks{N: with.N, Key: keys, At: with.Cols[x.at]}, *q
		out := byNumber(leaf, i, x.rest)
		own.Extra, own.Clip, own.System = nil, false, nil
		out.Cols = t.ask(&own, out.Cols)
		if !sys.AsOf {
			// Of rows that were known at any time, the times end where any commit said otherwise.
			times := own.Clip || slices.ContainsFunc(own.Extra, func(e temporal.Extra) bool { return e.Kind <= temporal.SystemTo })
			if times || q.Seen[len(q.Seen)-1].From == privateSeq {
				return nil, nil, nil
			}
			looks.Seen, looks.Of = knownAt(st, st.Tables[leaf.Table.ID], with.Cols[x.known], with.N, uint64(sys.To-1))
		}
		own.Extra = append(own.Extra, temporal.Extra{Kind: temporal.Asker, Type: schema.Int32})
		seen, ok, err := t.LookUp(segs, &own, looks)
		if err != nil || !ok {
			return nil, nil, err
		}
		return out, seen, nil
	}
	return nil, nil, nil
}

// byNumber returns a leaf of which one join takes, for each row, the row of the other side that the column Asker names and that
// fulfils the conditions.
func byNumber(leaf *plan.Leaf, i int, conds []plan.Expr) *plan.Leaf {
	out := *leaf
	out.Temporal, out.Joins = nil, slices.Clone(leaf.Joins)
	out.Cols = append(slices.Clone(leaf.Cols), plan.LeafCol{ID: temporal.Asker.ID(), Name: "asker", Type: schema.Int32})
	j := &out.Joins[i]
	rows := j.Table.Rows()
	numbers := column.New(schema.Int32, rows.N)
	numbers.Resize(rows.N)
	for n := range numbers.Int32s {
		numbers.Int32s[n] = int32(n)
	}
	key := len(rows.Cols)
	j.Table = join.Build(&column.Batch{N: rows.N, Cols: append(slices.Clone(rows.Cols), numbers)}, []int{key})
	j.Keys, j.BuildKeys = []plan.Expr{&plan.ColRef{Index: len(leaf.Cols), Name: "asker", Typ: schema.Int32}}, []int{key}
	switch len(conds) {
	case 0:
		j.Residual = nil
	case 1:
		j.Residual = conds[0]
	default:
		j.Residual = &plan.And{Args: conds}
	}
	out.DropUnread()
	return &out
}

// knownAt returns what each of n rows sees that tell a moment of system time, as a number or a time, by the number of one of the
// first results. last is the latest commit that counts.
func knownAt(st *clusterview.State, table *clusterview.Table, when *column.Vector, n int, last uint64) (seen [][]temporal.Rows, of []uint32) {
	// The commits that change what is seen, and their times: both rise.
	var commits []uint64
	var micros []int64
	for c := range table.CommitRows(0) {
		commits, micros = append(commits, c.Number), append(micros, c.Micros)
	}
	for _, back := range table.Rollbacks() {
		if i, found := slices.BinarySearch(commits, back.Commit); !found {
			commits, micros = slices.Insert(commits, i, back.Commit), slices.Insert(micros, i, st.CommitMicros(back.Commit))
		}
	}
	most := upTo(commits, last)
	when = when.Flatten()
	seen, of = append(seen, nil), make([]uint32, n) // the first is for those that see nothing
	known := make([]uint32, most+1)
	for i := range of {
		if when.IsNull(i) {
			continue
		}
		v, at := when.Value(i), 0
		if v.Type.IsInteger() {
			at = min(upTo(commits, uint64(max(v.I, 0))), most)
		} else {
			at = min(upTo(micros, v.I), most)
		}
		if at > 0 && known[at] == 0 {
			known[at] = uint32(len(seen))
			seen = append(seen, rowsOf(table.VisibleAt(commits[at-1])))
		}
		of[i] = known[at]
	}
	return seen, of
}

// upTo returns how many numbers of a rising list are at most x.
func upTo[T cmp.Ordered](list []T, x T) int {
	i, found := slices.BinarySearch(list, x)
	if found {
		i++
	}
	return i
}
