package index

import (
	"cmp"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
)

// Match implements segment.JSONIndex.
func (x *JSON) Match(c *jsonmatch.Cond, stop func() error) (docs *roaring.Bitmap, exact, covered bool, err error) {
	covered = true
	c.Tests(func(t *jsonmatch.Cond) { covered = covered && x.covers(t.Path) })
	if !covered {
		return nil, false, false, nil
	}
	records, exact, err := x.match(c, stop)
	if err != nil {
		return nil, false, true, err
	}
	return x.toDocs(records), exact, true, nil
}

// Terms implements segment.JSONIndex.
func (x *JSON) Terms(c *jsonmatch.Cond) int {
	n := 0
	c.Tests(func(t *jsonmatch.Cond) {
		switch test := t.Test.(type) {
		case jsonmatch.Exists:
			n++
		case *jsonmatch.Equals:
			n += len(test.Values)
		default:
			if i, ok := x.find(t.Path.Key()); ok {
				from, to := x.termsOf(i)
				n += to - from
			}
		}
	})
	return n
}

// MatchBytes implements segment.JSONIndex. Each level of c keeps one bitmap of records while it evaluates an operand, and
// a conversion between records and documents needs two more.
func (x *JSON) MatchBytes(c *jsonmatch.Cond) int64 {
	bitmap := int64(x.total) / 8
	operand := 2 * bitmap
	for _, a := range c.Args {
		operand = max(operand, x.MatchBytes(a))
	}
	return bitmap + operand
}

// match returns a superset of the records that satisfy c, and whether it is exact. The caller owns
// the bitmap.
func (x *JSON) match(c *jsonmatch.Cond, stop func() error) (records *roaring.Bitmap, exact bool, err error) {
	switch c.Op {
	case jsonmatch.OpTest:
		exact = true
		records, err = x.matchTest(c, stop)
	case jsonmatch.OpNot:
		records, exact, err = x.matchNot(c.Args[0], stop)
	case jsonmatch.OpAnd:
		records, exact, err = x.matchAnd(c, stop)
	default:
		records, exact, err = x.matchOr(c, stop)
	}
	return records, exact, cmp.Or(err, stop()) // the caller may be about to visit every record
}

func (x *JSON) matchOr(c *jsonmatch.Cond, stop func() error) (records *roaring.Bitmap, exact bool, err error) {
	records, exact = roaring.New(), true
	for _, a := range c.Args {
		part, ok, err := x.match(a, stop)
		if err != nil {
			return nil, false, err
		}
		records.Or(part)
		exact = exact && ok
	}
	return records, exact, nil
}

// matchNot returns the records of the documents that have no record satisfying c. If c cannot be
// evaluated exactly, it returns all records as candidates.
func (x *JSON) matchNot(c *jsonmatch.Cond, stop func() error) (*roaring.Bitmap, bool, error) {
	all := roaring.New()
	all.AddRange(0, uint64(x.total))
	records, exact, err := x.match(c, stop)
	if err != nil || !exact {
		return all, false, err
	}
	all.AndNot(x.toRecords(x.toDocs(records)))
	return all, true, nil
}

// matchAnd evaluates a conjunction. If all operands can be tested on the same flattened record (see
// JSON), it intersects their matching records. Otherwise, as for operands on two sibling arrays, it
// intersects their matching documents and returns candidates that must be rechecked.
func (x *JSON) matchAnd(c *jsonmatch.Cond, stop func() error) (records *roaring.Bitmap, exact bool, err error) {
	joins := c.Joins()
	exact = joins
	for i, a := range c.Args {
		part, ok, err := x.match(a, stop)
		if err != nil {
			return nil, false, err
		}
		exact = exact && ok
		if !joins {
			part = x.toDocs(part)
		}
		if i == 0 {
			records = part
		} else {
			records.And(part)
		}
	}
	if !joins {
		records = x.toRecords(records)
	}
	return records, exact, nil
}

// matchTest returns the records that satisfy a leaf predicate.
func (x *JSON) matchTest(c *jsonmatch.Cond, stop func() error) (*roaring.Bitmap, error) {
	records := roaring.New()
	path, ok := x.find(c.Path.Key())
	if !ok {
		return records, nil
	}
	err := x.eachTerm(c.Test, path, stop, func(id int) error {
		p, err := x.posts.Postings(uint32(id))
		if err == nil {
			records.Or(p)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return records, x.atPositions(c.Path, records)
}

// eachTerm calls f for the posting lists whose union satisfies t.
func (x *JSON) eachTerm(t jsonmatch.Test, path int, stop func() error, f func(id int) error) error {
	lo, hi := x.termsOf(path)
	switch t := t.(type) {
	case jsonmatch.Exists:
		return f(x.terms.n + path)
	case *jsonmatch.Equals:
		if !t.Not {
			return x.eachValue(t, lo, hi, f)
		}
	}
	for id := lo; id < hi; id++ {
		matches := t.Match(x.terms.at(id), stop)
		if err := stop(); err != nil {
			return err
		}
		if !matches {
			continue
		}
		if err := f(id); err != nil {
			return err
		}
	}
	return nil
}

func (x *JSON) eachValue(t *jsonmatch.Equals, lo, hi int, f func(id int) error) error {
	for v := range t.Values {
		if id, ok := x.terms.find(lo, hi, []byte(v)); ok {
			if err := f(id); err != nil {
				return err
			}
		}
	}
	return nil
}

// atPositions removes the records whose array positions differ from the explicit subscripts in p,
// such as the 1 in $.a[1].
func (x *JSON) atPositions(p jsonmatch.Path, records *roaring.Bitmap) error {
	for i, s := range p {
		if !s.Array || s.Index == jsonmatch.AnyElement {
			continue
		}
		path, ok := x.find(p[:i+1].Key() + string([]byte{keyPosition}))
		id, found := 0, false
		if ok {
			from, to := x.termsOf(path)
			id, found = x.terms.find(from, to, []byte(strconv.Itoa(s.Index)))
		}
		if !found {
			records.Clear()
			return nil
		}
		at, err := x.posts.Postings(uint32(id))
		if err != nil {
			return err
		}
		records.And(at)
	}
	return nil
}
