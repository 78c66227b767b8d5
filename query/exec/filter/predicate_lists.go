package filter

import (
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// List predicates are evaluated once per distinct element. The matching element IDs are then mapped
// to documents by the inverted index or an ID scan.

const (
	costListRow     = 250.0 // nanoseconds to evaluate a condition on one list
	costListElement = 1.5   // nanoseconds to test the dictionary ID of one element
	costListPosting = 2.0   // nanoseconds to merge one entry of a posting list
	costListID      = 100.0 // nanoseconds to open one posting list
)

// findElements resolves predicates on a dictionary-encoded list column: constant op ANY (column),
// constant op ALL (column), Pinot's multi-value BETWEEN and LIKE, column && constant, and column @>
// constant.
func findElements(flt *Filter, ctx *fn.Context, col int, e plan.Expr) (*indexResult, error) {
	c := flt.Cols[col]
	mv, ok := c.Source.(segment.MultiValued)
	if !ok {
		return nil, nil
	}
	call, ok := e.(*plan.Call)
	if !ok {
		return nil, nil
	}
	if call = inColumnType(ctx, call, col); !isElementwise(call, col) {
		return nil, nil
	}
	els := mv.Elements()
	if els == nil {
		return nil, nil
	}
	s := &listSearch{flt: flt, c: c, els: els, elem: els.Column(), dict: els.Column().Dictionary()}
	if call.Fn.Name == "@>" {
		return s.containing(call)
	}
	return s.search(ctx, call, col)
}

// inColumnType undoes the cast that drops the length or scale of the column for a comparison with
// constants, as in tags::bpchar[] && '{ab}'. It returns call itself if a constant would change in the
// column's type.
func inColumnType(ctx *fn.Context, call *plan.Call, col int) *plan.Call {
	at := slices.IndexFunc(call.Args, func(e plan.Expr) bool {
		cast, ok := e.(*plan.Cast)
		return ok && isColumn(cast.Arg, col) && cast.Typ == pgtype.Unmodified(cast.Arg.Type())
	})
	if name := call.Fn.Name; at < 0 || name != "&&" && name != "@>" && name != plan.BetweenName {
		return call
	}
	out := *call
	out.Args = slices.Clone(call.Args)
	out.Args[at] = call.Args[at].(*plan.Cast).Arg
	for i, arg := range call.Args {
		k, ok := arg.(*plan.Const)
		if !ok {
			continue
		}
		t := out.Args[at].Type()
		if !k.Type().List {
			t = t.Elem()
		}
		narrow, err := castfn.CastValue(ctx, k.Value, t)
		if err != nil {
			return call
		}
		back, err := castfn.CastValue(ctx, narrow, k.Type())
		if err != nil || !kernel.SameKey(column.NewConst(k.Value, 1), 0, column.NewConst(back, 1), 0) {
			return call
		}
		out.Args[i] = &plan.Const{Value: narrow}
	}
	return &out
}

// isElementwise reports whether call has only the column and constants as arguments and can be
// evaluated per element.
func isElementwise(call *plan.Call, col int) bool {
	column := 0
	for _, a := range call.Args {
		switch a := a.(type) {
		case *plan.ColRef:
			column++
		case *plan.Const:
			if a.Value.Null {
				return false
			}
		default:
			return false
		}
	}
	name := call.Fn.Name
	return column == 1 && (name == "&&" || name == "@>" && isColumn(call.Args[0], col) ||
		strings.HasPrefix(name, plan.AnyPrefix) || strings.HasPrefix(name, plan.AllPrefix))
}

func isColumn(e plan.Expr, col int) bool {
	ref, ok := e.(*plan.ColRef)
	return ok && ref.Index == col
}

// listSearch finds lists by the dictionary ids of their elements.
type listSearch struct {
	flt  *Filter
	c    *scan.Column
	els  segment.Elements
	elem segment.Column
	dict segment.Dictionary
}

// elementNulls reports whether any list has a NULL element. For such a list, ANY and ALL can
// evaluate to NULL instead of TRUE or FALSE.
func (s *listSearch) elementNulls() bool {
	n := s.elem.Nulls()
	return n != nil && !n.IsEmpty()
}

// search returns the rows whose array satisfies an ANY, ALL or && (overlap) predicate. It returns
// nil if the caller must evaluate the predicate row by row instead.
func (s *listSearch) search(ctx *fn.Context, call *plan.Call, col int) (*indexResult, error) {
	all := strings.HasPrefix(call.Fn.Name, plan.AllPrefix)
	quantified := call.Fn.Name != "&&"
	if quantified && all && s.elementNulls() {
		return nil, nil
	}
	ids, ok := s.matching(ctx, call, col)
	if !ok {
		return nil, nil
	}
	if all { // ALL(p) is NOT ANY(NOT p)
		ids = ids.complement()
	}
	docs, method, err := s.documents(ids)
	if err != nil || docs == nil {
		return nil, err
	}
	if all {
		docs.Flip(0, uint64(s.flt.Docs))
		if s.c.HasNulls() {
			docs.AndNot(s.c.Source.Nulls())
		}
	}
	// ANY can be NULL for an array with NULL elements, so a row that is missing from docs does not
	// necessarily satisfy NOT ANY. Mark the result as inexact in that case, so that the predicate
	// is re-evaluated per row.
	exact := !quantified || !s.elementNulls()
	return &indexResult{docs: docs, exact: exact, method: method}, nil
}

// matching returns the element IDs that satisfy the predicate. It uses a dictionary lookup if
// possible, and otherwise evaluates the predicate on a one-element list per value.
func (s *listSearch) matching(ctx *fn.Context, call *plan.Call, col int) (idSet, bool) {
	if ids, ok := s.lookup(call); ok {
		return ids, true
	}
	n := s.dict.Len()
	if float64(n) > max(maxEagerDictValues, s.flt.rowsHint) {
		return idSet{}, false
	}
	v, err := s.evalSingles(ctx, call, col)
	if err != nil {
		// Fall back to per-row evaluation, because other conditions may exclude every row with the
		// value that caused the error.
		return idSet{}, false
	}
	t := column.NewBitmap(n)
	kernel.PackBools(v.Bools[:n], t)
	kernel.AndNot(t, v.Nulls)
	return bitSet(uint32(n), t), true
}

// evalSingles evaluates call once for each dictionary value, wrapped in a single-element list.
func (s *listSearch) evalSingles(ctx *fn.Context, call *plan.Call, col int) (*column.Vector, error) {
	vals := s.dict.Values().Whole()
	lists := column.New(s.c.Type, 0)
	lists.Elems, lists.N = vals, vals.N
	for i := range vals.N {
		lists.Offsets = append(lists.Offsets, uint32(i+1))
	}
	p, err := eval.Compile(call, nil)
	if err != nil {
		return nil, err
	}
	in := column.Batch{Cols: make([]*column.Vector, len(s.flt.Cols))}
	out := column.New(call.Type(), vals.N)
	for from := 0; from < vals.N; from += scan.ChunkRows {
		if err := ctx.Canceled(); err != nil {
			return nil, err
		}
		part := lists.Slice(from, min(from+scan.ChunkRows, vals.N))
		in.N, in.Cols[col] = part.N, part
		v, err := p.Eval(ctx, &in, nil)
		if err != nil {
			return nil, err
		}
		kernel.Concat(out, v)
	}
	return out, nil
}

// lookup resolves comparisons, BETWEEN and && by dictionary lookup, if the element type allows.
func (s *listSearch) lookup(call *plan.Call) (idSet, bool) {
	typ := s.c.Type.Elem()
	if !kernel.EqualImpliesIdentical(typ) || !plainOrder(typ) {
		return idSet{}, false
	}
	if len(call.Args) == 3 {
		return s.between(call)
	}
	if call.Fn.Name == "&&" {
		k := constOf(call)
		if !scan.SameValues(k.Type.Elem(), typ) {
			return idSet{}, false
		}
		return s.lookupAll(k.List), true
	}
	op, isAny := strings.CutPrefix(call.Fn.Name, plan.AnyPrefix)
	if !isAny {
		op = strings.TrimPrefix(call.Fn.Name, plan.AllPrefix)
	}
	if mirrored[op] == "" {
		return idSet{}, false
	}
	return s.compare(mirrored[op], constOf(call))
}

// compare returns the dictionary IDs of the element values v that satisfy "v op k".
func (s *listSearch) compare(op string, k column.Value) (idSet, bool) {
	if k.Type.List || !scan.SameValues(k.Type, s.c.Type.Elem()) {
		return idSet{}, false
	}
	size := uint32(s.dict.Len())
	if op != "=" && op != "<>" {
		if !s.dict.Sorted() {
			return idSet{}, false
		}
		return orderedSet(&scan.Column{Dict: s.dict}, comparison{op: op, v: k}, size), true
	}
	set := rangeSet(size, 0, 0)
	if id, ok := s.dict.Lookup(k); ok {
		set = rangeSet(size, id, id+1)
	}
	if op == "<>" {
		set = set.complement()
	}
	return set, true
}

// between returns the dictionary IDs of the element values that lie within the call's two constant
// bounds, inclusive.
func (s *listSearch) between(call *plan.Call) (idSet, bool) {
	lo, isLo := call.Args[1].(*plan.Const)
	hi, isHi := call.Args[2].(*plan.Const)
	if !isLo || !isHi {
		return idSet{}, false
	}
	from, ok := s.compare(">=", lo.Value)
	if !ok {
		return idSet{}, false
	}
	to, ok := s.compare("<=", hi.Value)
	if !ok {
		return idSet{}, false
	}
	return from.intersect(&to), true
}

// constOf returns the constant among the arguments of a call that has one.
func constOf(call *plan.Call) column.Value {
	for _, a := range call.Args {
		if k, ok := a.(*plan.Const); ok {
			return k.Value
		}
	}
	return column.Value{}
}

func (s *listSearch) lookupAll(list *column.Vector) idSet {
	b := column.NewBitmap(s.dict.Len())
	for i := range list.N {
		if list.IsNull(i) {
			continue
		}
		if id, ok := s.dict.Lookup(list.Value(i)); ok {
			b.Set(int(id))
		}
	}
	return bitSet(uint32(s.dict.Len()), b)
}

// containing resolves column @> constant.
func (s *listSearch) containing(call *plan.Call) (*indexResult, error) {
	k, typ := constOf(call), s.c.Type.Elem()
	if !kernel.EqualImpliesIdentical(typ) || !plainOrder(typ) || !scan.SameValues(k.Type.Elem(), typ) || k.List.N == 0 {
		return nil, nil
	}
	var all *roaring.Bitmap
	used := ""
	for i := range k.List.N {
		if err := s.flt.Task.Ctx.Canceled(); err != nil {
			return nil, err
		}
		ids := rangeSet(uint32(s.dict.Len()), 0, 0)
		if !k.List.IsNull(i) { // a NULL element never matches
			if id, ok := s.dict.Lookup(k.List.Value(i)); ok {
				ids = rangeSet(ids.size, id, id+1)
			}
		}
		docs, method, err := s.documents(ids)
		if err != nil || docs == nil {
			return nil, err
		}
		used = method
		if all == nil {
			all = docs
		} else {
			all.And(docs)
		}
		if all.IsEmpty() {
			break
		}
	}
	return &indexResult{docs: all, exact: true, method: used}, nil
}

// documents returns the documents whose list contains one of ids, or nil if per-row evaluation is
// cheaper. The caller owns the result.
func (s *listSearch) documents(ids idSet) (docs *roaring.Bitmap, method string, err error) {
	if ids.n == 0 {
		return roaring.New(), "elements", nil
	}
	rows := s.flt.rowsHint * costListRow
	scan := float64(s.count()) * costListElement
	if x := s.els.Inverted(); x != nil {
		if n := postingRows(x, &ids); float64(n)*costListPosting+float64(ids.n-1)*costListID < min(rows, scan) {
			docs, err = unionPostings(s.flt.Task.Ctx, x, &ids)
			return docs, "inverted", err
		}
	}
	if rows < scan {
		return nil, "", nil
	}
	docs, err = s.scan(ids)
	return docs, "elements", err
}

// count returns the total number of list elements in the segment's column.
func (s *listSearch) count() int64 {
	var end [1]int64
	s.els.Starts(s.flt.Docs, end[:])
	return end[0]
}

// postingRows returns the number of documents in the postings of ids.
func postingRows(x segment.InvertedIndex, ids *idSet) int {
	n := 0
	ids.each(func(id uint32) bool {
		n += int(x.Count(id))
		return true
	})
	return n
}

// unionPostings returns the union of the posting lists. The caller owns it.
func unionPostings(ctx *fn.Context, x segment.InvertedIndex, ids *idSet) (*roaring.Bitmap, error) {
	const batch = 1024 // each open list takes over a hundred bytes
	var maps []*roaring.Bitmap
	var err error
	ids.each(func(id uint32) bool {
		var m *roaring.Bitmap
		if m, err = x.Postings(id); err == nil {
			if maps = append(maps, m); len(maps) == batch {
				maps, err = append(maps[:0], roaring.FastOr(maps...)), ctx.Canceled()
			}
		}
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	if len(maps) == 1 {
		return maps[0].Clone(), nil
	}
	return roaring.FastOr(maps...), nil
}

// listChunk is the number of lists that are scanned at a time.
const listChunk = 4096

// scan reads the dictionary IDs of all list elements, and returns the rows that have an element in
// ids.
func (s *listSearch) scan(ids idSet) (*roaring.Bitmap, error) {
	set := ids.segmentSet()
	var starts [listChunk + 1]int64
	var hits column.Bitmap
	var docs []uint32 // of one chunk
	out := roaring.New()
	for from := uint32(0); from < s.flt.Docs; from += listChunk {
		if err := s.flt.Task.Ctx.Canceled(); err != nil {
			return nil, err
		}
		n := min(listChunk, s.flt.Docs-from)
		part := starts[:n+1]
		s.els.Starts(from, part)
		first, count := part[0], int(part[n]-part[0])
		if count == 0 {
			continue
		}
		if column.Words(count) > len(hits) {
			hits = column.NewBitmap(count)
		}
		// hits is reused, and MatchIDs writes only the first count bits. Clear any stale bits in
		// the rest of the last word.
		hits[column.Words(count)-1] = 0
		s.elem.MatchIDs(uint32(first), count, set, hits)
		s.clearNulls(hits, first, count)
		docs = appendLists(docs[:0], part, hits[:column.Words(count)], from)
		out.AddMany(docs)
	}
	return out, nil
}

// clearNulls clears the hits of NULL elements, whose dictionary IDs are arbitrary.
func (s *listSearch) clearNulls(hits column.Bitmap, first int64, count int) {
	nulls := s.elem.Nulls()
	if nulls == nil {
		return
	}
	it := nulls.Iterator()
	for it.AdvanceIfNeeded(uint32(first)); it.HasNext(); {
		at := int64(it.Next()) - first
		if at >= int64(count) {
			return
		}
		hits.Clear(int(at))
	}
}

// appendLists appends to docs the rows whose list has an element marked in hits. starts[i] is the
// offset of the first element of row from+i, and bit 0 of hits corresponds to element starts[0].
func appendLists(docs []uint32, starts []int64, hits column.Bitmap, from uint32) []uint32 {
	list, first := 0, starts[0]
	for at := kernel.FirstSet(hits, 0); at >= 0; at = kernel.FirstSet(hits, int(starts[list]-first)) {
		for starts[list+1]-first <= int64(at) {
			list++
		}
		docs = append(docs, from+uint32(list))
		list++
		if list == len(starts)-1 {
			break
		}
	}
	return docs
}
