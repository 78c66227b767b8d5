package filter

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
	"github.com/alluviumdb/alluvium/query/internal/substring"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// patternMatcher is a LIKE pattern or regular expression with its extracted literals.
type patternMatcher struct {
	prefix     []byte // required prefix
	prefixOnly bool   // every value with the prefix matches
	needle     []byte // if not empty, the pattern is a search for this substring
	match      func(text []byte, stop func() error) (bool, error)
	neg        bool
}

// asPatternMatcher recognizes LIKE, ILIKE, ~, REGEXP_LIKE and their negations on column i with a
// constant pattern.
func asPatternMatcher(ctx *fn.Context, e plan.Expr, i int) (m patternMatcher, ok bool) {
	regexpMatcher := func(pattern string) (patternMatcher, error) { return compileRegexp(ctx, pattern) }
	for _, op := range []struct {
		name    string
		compile func(pattern string) (patternMatcher, error)
		neg     bool
	}{
		{"~~", likeMatcher, false}, {"!~~", likeMatcher, true}, {"~~*", ilikeMatcher, false}, {"!~~*", ilikeMatcher, true},
		{"~", regexpMatcher, false}, {"!~", regexpMatcher, true}, {"regexp_like", regexpMatcher, false},
	} {
		pattern, is := columnCall(e, op.name, i)
		if !is {
			continue
		}
		m, err := op.compile(string(pattern.B))
		m.neg = op.neg
		if len(m.needle) > substring.MaxShort {
			m.needle = nil // scanNeedle could compare all of it at every position
		}
		return m, err == nil
	}
	return m, false
}

func likeMatcher(pattern string) (patternMatcher, error)  { return compileLike(pattern, false) }
func ilikeMatcher(pattern string) (patternMatcher, error) { return compileLike(pattern, true) }

func compileLike(pattern string, fold bool) (m patternMatcher, err error) {
	p, err := textfn.CompileLike(pattern, '\\', fold)
	if err != nil {
		return m, err
	}
	m.prefix, _ = p.Prefix()
	m.prefixOnly = p.PrefixOnly()
	m.needle = p.Needle()
	m.match = p.MatchUntil
	return m, nil
}

func compileRegexp(ctx *fn.Context, pattern string) (m patternMatcher, err error) {
	re, err := textfn.CompileRegexp(ctx, pattern, "")
	if err != nil {
		return m, err
	}
	l := textfn.RegexpLiterals(re)
	return patternMatcher{prefix: l.Prefix, prefixOnly: l.PrefixOnly, needle: l.Needle, match: re.MatchUntil}, nil
}

// matchPattern returns the IDs >= from whose values match a pattern, and the number of values
// scanned. In a sorted dictionary it scans only the range of the pattern's prefix, or nothing for a
// pure prefix match. ok is false if e is not a pattern match or more than limit values would be
// scanned.
func (flt *Filter) matchPattern(ctx *fn.Context, c *scan.Column, i int, e plan.Expr, from int, limit float64) (set idSet, neg bool, seen int, ok bool) {
	if !c.CanLookup() || !c.Type.IsText() || !plainOrder(c.Type) {
		return set, false, 0, false
	}
	m, ok := asPatternMatcher(ctx, e, i)
	if !ok {
		return set, false, 0, false
	}
	size := uint32(c.Values.N)
	lo, hi := uint32(from), size
	if c.Ordered && len(m.prefix) > 0 {
		first, end := prefixRange(c, m.prefix)
		lo, hi = max(lo, first), max(lo, end)
		if m.prefixOnly {
			return rangeSet(size, lo, hi), m.neg, 0, true
		}
	}
	if lo >= hi {
		return rangeSet(size, 0, 0), m.neg, 0, true
	}
	// For a compressed dictionary, one substring search over all values is much faster per value
	// than decoding the values row by row, so double the number of values that may be scanned. That
	// does not apply with a LIMIT, where row-by-row evaluation may stop after a few rows.
	if len(m.needle) > 0 && c.Values.Packed() && flt.Task.Leaf.Limit < 0 {
		limit *= 2
	}
	if float64(hi-lo) > limit {
		return set, false, 0, false
	}
	b := column.NewBitmap(int(size))
	if !m.scan(ctx, flt.Task.Helpers, c.Values, int(lo), int(hi), b) {
		return set, false, 0, false
	}
	return bitSet(size, b), m.neg, int(hi - lo), true
}

// scanStep is the number of dictionary values that one parallel task matches. Tasks start at
// multiples of scanStep, so no two tasks write to the same word of the result bitmap.
const scanStep = 1 << 14

// scan sets the bits of the matching IDs in [lo, hi). It returns false if the query was canceled.
func (m *patternMatcher) scan(ctx *fn.Context, helpers *pool.Helpers, vals *segment.Values, lo, hi int, b column.Bitmap) bool {
	stop := ctx.Canceled
	base := lo - lo%scanStep
	err := helpers.Parallel((hi-base+scanStep-1)/scanStep, helpers.Workers(costExpr*float64(hi-lo)), func(_, task int) error {
		if err := stop(); err != nil {
			return err
		}
		from := base + task*scanStep
		return vals.Each(max(from, lo), min(from+scanStep, hi), func(first int, v *column.Vector) error { return m.test(v, first, b, stop) })
	})
	return err == nil
}

// matchStep is the number of values that are matched one by one between checks for cancellation.
const matchStep = 256

// test sets the bits of the matching values of v, whose IDs start at first. An error from stop
// aborts it.
func (m *patternMatcher) test(v *column.Vector, first int, b column.Bitmap, stop func() error) error {
	if len(m.needle) > 0 {
		scanNeedle(v, first, m.needle, b)
		return nil
	}
	for i := range v.N {
		ok, err := m.match(v.Bytes(i), stop)
		if err == nil && (first+i+1)%matchStep == 0 {
			err = stop()
		}
		if err != nil {
			return err
		}
		if ok {
			b.Set(first + i)
		}
	}
	return nil
}

// scanNeedle sets the bits of the values that contain needle. It searches their concatenated bytes
// to avoid per-value overhead.
func scanNeedle(v *column.Vector, first int, needle []byte, b column.Bitmap) {
	id, pos, end := 0, int(v.Offsets[0]), int(v.Offsets[v.N])
	for {
		k := bytes.Index(v.Data[pos:end], needle)
		if k < 0 {
			return
		}
		pos += k
		for int(v.Offsets[id+1]) <= pos {
			id++
		}
		if next := int(v.Offsets[id+1]); pos+len(needle) <= next {
			b.Set(first + id)
			pos = next
		} else {
			pos++ // the match crosses a value boundary
		}
	}
}

// prefixRange returns the ids of the values of a sorted dictionary that begin
// with prefix.
func prefixRange(c *scan.Column, prefix []byte) (lo, hi uint32) {
	size := uint32(c.Values.N)
	bound := func(b []byte) uint32 { return min(c.Dict.LowerBound(column.BytesValue(c.Type, b)), size) }
	lo, hi = bound(prefix), size
	end := bytes.Clone(prefix)
	for len(end) > 0 {
		if end[len(end)-1]++; end[len(end)-1] != 0 {
			hi = bound(end)
			break
		}
		end = end[:len(end)-1]
	}
	return lo, max(lo, hi)
}
