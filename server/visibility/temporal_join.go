package visibility

import (
	"cmp"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/segment/temporal"
)

// restrictToProbes limits each bucket's query to the primary keys and valid times that an as-of
// join will look up, if the join's build side is small relative to the table. This is only an
// optimization: the join still evaluates its conditions.
func (r *temporalRead) restrictToProbes() error {
	if r.cols.Forward() {
		return nil
	}
	leaf, rows := r.Leaf, rowsIn(r.Segments)
	for i := range leaf.Joins {
		j := &leaf.Joins[i]
		if j.Table == nil || j.Kind != plan.JoinInner && j.Kind != plan.JoinSemi || j.Table.Rows().N > rows/fewProbesRatio {
			continue
		}
		keys, x := r.joinKey(leaf, j), r.analyzeJoin(leaf, i)
		if keys == nil || x.at < 0 {
			continue
		}
		return r.probeBuckets(j.Table.Rows().N, keys, j.Table.Rows().Cols[x.at], func(b *bucketRead, p *temporal.Probes) (err error) {
			if b.query.Keys != nil {
				return nil
			}
			if err = b.index.Index(b.events, &b.query); err == nil {
				b.query.Keys, b.query.Parts, err = b.index.ProbeSpans(p.Key, p.At, p.N)
			}
			return err
		})
	}
	return nil
}

// splitProbeBytes is the extra memory per probe row when probes are divided among buckets: the key
// hash, the bucket number and the row index.
const splitProbeBytes = 8 + 4 + 4

// probeBuckets divides n probe rows, with the given keys and valid times, among the buckets and
// processes each bucket. A bucket gets only its own probes, so the total work does not grow with
// the number of buckets.
func (r *temporalRead) probeBuckets(n int, keys []*column.Vector, at *column.Vector, f func(*bucketRead, *temporal.Probes) error) error {
	buckets := r.def.Buckets()
	if buckets == 1 { // all probe rows belong to the one bucket, so pass them without copying
		return r.eachBucket(func(b *bucketRead) error { return f(b, &temporal.Probes{N: n, Key: keys, At: at}) })
	}
	all := &column.Batch{N: n, Cols: append(slices.Clip(keys), at)}
	bytes := column.MemoryBytes(all.Cols) + splitProbeBytes*int64(n)
	if err := r.Eval.Memory.Reserve(bytes); err != nil {
		return err
	}
	defer r.Eval.Memory.Release(bytes)
	rows := slices.Repeat([][]uint32{{}}, int(buckets))
	for i, b := range rowblock.BucketsOfKeys(r.def, &column.Batch{N: n, Cols: keys}) {
		rows[b] = append(rows[b], uint32(i))
	}
	return r.eachBucket(func(b *bucketRead) error {
		own := reduce.Take(all, rows[b.ID])
		return f(b, &temporal.Probes{N: own.N, Key: own.Cols[:len(keys)], At: own.Cols[len(keys)], Index: rows[b.ID]})
	})
}

// fewProbesRatio is the minimum ratio of table rows to as-of join probe rows at which the scan is
// restricted to the probed keys.
const fewProbesRatio = 8

// joinKey returns the build-side columns that are joined to the table's key, or nil unless they
// cover the whole key.
func (r *temporalRead) joinKey(leaf *plan.Leaf, j *plan.LeafJoin) []*column.Vector {
	out := make([]*column.Vector, len(r.cols.Key))
	for n, e := range j.Keys {
		c, ok := e.(*plan.ColRef)
		if !ok {
			continue
		}
		v := j.Table.Rows().Cols[j.BuildKeys[n]]
		for i, id := range r.cols.Key {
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

// asOfJoin describes the time conditions of a join with a temporal table.
type asOfJoin struct {
	// at and known are the build-side columns that must be within a row's valid time and system
	// time, or -1.
	at, known int
	rest      []plan.Expr // other conditions
}

// analyzeJoin finds the build-side columns that a join requires to be within a row's valid-time
// period (asOfJoin.at) and system-time period (asOfJoin.known). It does not look for the latter if
// the query reads the table as of a single system time.
func (r *temporalRead) analyzeJoin(leaf *plan.Leaf, join int) asOfJoin {
	out, conds := asOfJoin{at: -1, known: -1}, plan.Conjuncts(leaf.Joins[join].Residual)
	pairs := make([]timeCond, len(conds))
	for i, e := range conds {
		pairs[i] = r.timeCond(leaf, join, e)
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

// timeCond is a predicate "start <= col" or "end > col" between a period bound and a build-side
// column.
type timeCond struct {
	of  temporal.ExtraKind
	col int
}

// noTime is the timeCond of a predicate that is not a time condition.
var noTime = timeCond{temporal.ProbeIndex, -1}

func (r *temporalRead) timeCond(leaf *plan.Leaf, join int, e plan.Expr) timeCond {
	or, ok := e.(*plan.Or)
	if !ok {
		if c := r.comparison(leaf, join, e); c.of != temporal.SystemTo {
			return c
		}
		// Without "OR ... IS NULL", a comparison with the system-time end excludes current rows, so
		// it is not an as-of condition.
		return noTime
	}
	if len(or.Args) != 2 {
		return noTime
	}
	null, ok := or.Args[0].(*plan.IsNull)
	if !ok || null.Negated {
		return noTime
	}
	end, ok := null.Arg.(*plan.ColRef)
	if c := r.comparison(leaf, join, or.Args[1]); ok && c.of == temporal.SystemTo && leaf.Cols[end.Index].Pseudo == "_sys_to" {
		return c
	}
	return noTime
}

// comparison converts a single comparison to a timeCond.
func (r *temporalRead) comparison(leaf *plan.Leaf, join int, e plan.Expr) timeCond {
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
	case op == "<=" && (col.Pseudo == "_valid_from" || col.ID == r.cols.From && col.ID != 0):
		return timeCond{temporal.ValidFrom, at}
	case op == ">" && (col.Pseudo == "_valid_to" || col.ID == r.cols.To && col.ID != 0):
		return timeCond{temporal.ValidTo, at}
	case op == "<=" && col.Pseudo == "_sys_from":
		return timeCond{temporal.SystemFrom, at}
	case op == ">" && col.Pseudo == "_sys_to":
		return timeCond{temporal.SystemTo, at}
	}
	return noTime
}

// manyProbesRatio is the number of table rows per probe row below which one scan of all events is
// cheaper than separate lookups.
const manyProbesRatio = 512

// resolveAsOfJoin finds, for each build-side row, the version of its key at the row's valid time
// and optional system time. It returns a leaf that joins those versions by row number, or nil if no
// join qualifies.
func (r *temporalRead) resolveAsOfJoin() (*plan.Leaf, error) {
	leaf := r.Leaf
	sys, rows := leaf.Temporal.System, rowsIn(r.Segments)
	if r.cols.Forward() || sys.AsOf && sys.To > 0 || !sys.AsOf && (sys.From > 0 || sys.Shadowed || sys.Changes || leaf.Temporal.Base > 0) {
		return nil, nil
	}
	for i := range leaf.Joins {
		j := &leaf.Joins[i]
		if j.Table == nil || j.Kind != plan.JoinInner || len(j.Keys) != len(r.cols.Key) || j.Table.Rows().N > rows || j.Table.Rows().N < rows/manyProbesRatio {
			continue
		}
		if keys, x := r.joinKey(leaf, j), r.analyzeJoin(leaf, i); keys != nil && x.at >= 0 && (x.known < 0) == sys.AsOf {
			return r.lookUp(i, keys, x)
		}
	}
	return nil, nil
}

// errNoLookup aborts the as-of join fast path (lookUp) if any bucket cannot use it, because all
// buckets must run the same leaf plan.
var errNoLookup = errors.New("cannot use key lookups for this as-of join")

// lookUp tries to resolve join i as an as-of join. See resolveAsOfJoin.
func (r *temporalRead) lookUp(i int, keys []*column.Vector, x asOfJoin) (*plan.Leaf, error) {
	sys, with := r.Leaf.Temporal.System, r.Leaf.Joins[i].Table.Rows()
	if err := r.Eval.Memory.Reserve(join.MaxBuildBytes(with.N) + 8*int64(with.N)); err != nil {
		return nil, err
	}
	var reads temporal.Query
	out := joinByRowNumber(r.Leaf, i, x.rest)
	out.Cols = r.bindColumns(&reads, out.Cols)
	// If the query reads a range of system times, the start and end of a row version's periods
	// depend on all commits in that range. A key lookup does not compute them, so fall back to the
	// ordinary join if the query reads them.
	times := reads.Clip || slices.ContainsFunc(reads.Extra, func(e temporal.Extra) bool { return e.Kind <= temporal.SystemTo })
	if !sys.AsOf && (times || slices.ContainsFunc(r.Segments, isUncommitted)) {
		return nil, nil
	}
	reads.Extra = append(reads.Extra, temporal.Extra{Kind: temporal.ProbeIndex, Type: schema.Int32})
	err := r.probeBuckets(with.N, keys, with.Cols[x.at], func(b *bucketRead, p *temporal.Probes) (err error) {
		if p.N == 0 {
			return nil
		}
		q, ok := b.query, false
		q.Extra, q.Clip, q.System, q.Keys = reads.Extra, reads.Clip, nil, nil
		if !sys.AsOf {
			when := &column.Batch{N: with.N, Cols: with.Cols[x.known:][:1]}
			if p.Index != nil {
				when = reduce.Take(when, p.Index)
			}
			if p.Seen, p.Of, err = b.visibleAtTimes(r.st, when.Cols[0], p.N, uint64(sys.To-1)); err != nil {
				return err
			}
		}
		if b.visible, ok, err = b.index.LookUp(b.events, &q, p); err == nil && !ok {
			return errNoLookup
		}
		return err
	})
	if errors.Is(err, errNoLookup) {
		return nil, nil
	}
	return out, err
}

// joinByRowNumber returns a copy of leaf in which join i uses the build-side row number as its key.
// The as-of lookup tags each row version with the number of the build-side row that it matched
// (temporal.ProbeIndex). conds become the join's residual predicate.
func joinByRowNumber(leaf *plan.Leaf, i int, conds []plan.Expr) *plan.Leaf {
	out := *leaf
	out.Temporal, out.Joins = nil, slices.Clone(leaf.Joins)
	out.Cols = append(slices.Clone(leaf.Cols), plan.LeafCol{ID: temporal.ProbeIndex.ID(), Name: "asker", Type: schema.Int32})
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

// visibleAtTimes determines which rows of the bucket are visible at each of the n system times in
// when, which are commit numbers or timestamps. seen holds lists of sequence number ranges, and the
// list for the i-th time is seen[of[i]]. Commits after last are ignored.
func (b *bucketRead) visibleAtTimes(st *clusterview.State, when *column.Vector, n int, last uint64) (seen [][]temporal.Rows, of []uint32, err error) {
	// The commits that change visibility and their times, both ascending.
	var commits []uint64
	var micros []int64
	for c := range b.CommitRows(0) {
		commits, micros = append(commits, c.Number), append(micros, c.Micros)
	}
	for _, back := range b.Rollbacks() {
		if i, found := slices.BinarySearch(commits, back.Commit); !found {
			commits, micros = slices.Insert(commits, i, back.Commit), slices.Insert(micros, i, b.SystemMicros(st, back.Commit))
		}
	}
	most := countAtMost(commits, last)
	when = when.Flatten()
	seen, of = append(seen, nil), make([]uint32, n) // seen[0] is the empty list, for times at which no row is visible
	known := make([]uint32, most+1)
	for i := range of {
		if when.IsNull(i) {
			continue
		}
		v, at := when.Value(i), 0
		if v.Type.IsInteger() {
			at = min(countAtMost(commits, uint64(max(v.I, 0))), most)
		} else {
			at = min(countAtMost(micros, v.I), most)
		}
		if at > 0 && known[at] == 0 {
			known[at] = uint32(len(seen))
			rows, err := b.visibleAt(commits[at-1])
			if err != nil {
				return nil, nil, err
			}
			if len(rows) > 0 && rows[0].From == b.ID.FirstSeq() {
				// The bucket has no earlier rows, so 0 is an equivalent lower bound, and one that
				// the key lookup does not have to test.
				rows[0].From = 0
			}
			seen = append(seen, rows)
		}
		of[i] = known[at]
	}
	return seen, of, nil
}

// countAtMost returns the number of elements of an ascending list that are at most x.
func countAtMost[T cmp.Ordered](list []T, x T) int {
	i, found := slices.BinarySearch(list, x)
	if found {
		i++
	}
	return i
}
