package group

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// share merges the dictionaries of all segments into a global dictionary for this query. It returns
// false if the number of distinct values exceeds the given limit.
func (k *Key) share(inp *input, most int) bool {
	k.kind, k.dict = keyShared, domain.NewDict(k.Type)
	k.tables = map[*scan.Segment]*domain.Codes{}
	var last *segment.Values
	var lastTable *domain.Codes
	for _, flt := range inp.segs {
		if flt.None {
			continue
		}
		v := flt.KeyValues(k.Expr)
		switch {
		case last == nil && distinctValues(flt.Segment, k.Expr):
			last, lastTable = v, domain.NewCodes(k.dict.Borrow(v.Whole()))
		case last != v && !sameDictionary(last, v):
			codes := k.codes(v.Whole(), most)
			if codes == nil {
				k.dict, k.tables = nil, nil
				return false
			}
			last, lastTable = v, domain.NewCodes(codes)
		}
		k.tables[flt.Segment] = lastTable
	}
	return true
}

// computed reports whether every scanned segment evaluates the key once per dictionary value.
func (k *Key) computed(inp *input) bool {
	return !slices.ContainsFunc(inp.segs, func(flt *filter.Filter) bool { return !flt.None && flt.Exprs[k.Expr].Mode != scan.ModeDict })
}

// shareDomain encodes the key with the column's cross-segment dictionary, which is cached across
// queries. If build is set, the dictionary is extended as needed. It returns false if no such
// dictionary is available.
func (k *Key) shareDomain(inp *input, build bool) bool {
	dict, tables := inp.domain(k.Expr, build)
	if dict == nil {
		return false
	}
	k.kind, k.dict = keyShared, dict
	k.tables = tables
	return true
}

// domain returns the global dictionary and per-segment codes of expression i, or nil. The
// expression must be a dictionary column in every segment.
func (inp *input) domain(i int, build bool) (*domain.Dict, map[*scan.Segment]*domain.Codes) {
	key, dicts := DictionarySources(inp.segs, i)
	if len(dicts) == 0 {
		return nil, nil
	}
	var dict *domain.Dict
	var found []*domain.Codes
	if !inp.force || dicts[0].Values.Kind() != schema.KindBytes {
		dict, found = inp.domains.Share(key, dicts, build && !inp.ordered(i), inp.canceled)
	}
	if dict == nil && build {
		dict, found = inp.domains.Merge(&inp.Mem, key, dicts, inp.canceled)
	}
	if dict == nil {
		return nil, nil
	}
	tables := make(map[*scan.Segment]*domain.Codes, len(dicts))
	for _, flt := range inp.segs {
		if !flt.None {
			tables[flt.Segment], found = found[0], found[1:]
		}
	}
	return dict, tables
}

// DictionarySources returns the dictionary of expression i in each segment that can have matching
// rows, and the key of their global dictionary. It returns none unless all of them have one.
func DictionarySources(segs []*filter.Filter, i int) (domain.Key, []domain.Source) {
	var dicts []domain.Source
	var key domain.Key
	for _, flt := range segs {
		if flt.None {
			continue
		}
		ep := flt.Exprs[i]
		if ep.Mode != scan.ModeColumn || !flt.Cols[ep.Col].IsDict() || flt.Cols[ep.Col].Cast || flt.Cols[ep.Col].IsBuildSide() {
			return key, nil
		}
		c := flt.Cols[ep.Col]
		if kernel.IsStructured(c.Type) {
			// Global dictionaries compare bytes, but equal structured values can have different
			// bytes.
			return key, nil
		}
		key = domain.Key{Table: flt.Meta.TableID, Column: c.Meta.ID, Type: c.Type}
		if c.Path != nil {
			key.Column, key.Path = flt.Task.Leaf.Cols[c.Path.Parent].ID, c.Path.Name
		}
		dicts = append(dicts, domain.Source{Identity: c.Dict.Identity(), Values: c.Values, Ordered: c.Ordered, NoNulls: !c.HasNulls()})
	}
	return key, dicts
}

// ordered reports whether only one segment can have matching rows, and expression i is a string
// column with a sorted dictionary in it. The dictionary IDs can then serve directly as group key
// codes.
func (inp *input) ordered(i int) bool {
	var only *scan.Column
	for _, flt := range inp.segs {
		if flt.None {
			continue
		}
		ep := flt.Exprs[i]
		if only != nil || ep.Mode != scan.ModeColumn {
			return false
		}
		only = flt.Cols[ep.Col]
	}
	return only != nil && only.Dict != nil && only.Ordered && !only.Cast && only.Type.Kind() == schema.KindBytes
}

// dictSize returns the total size of the dictionaries of expression i in all segments.
func (inp *input) dictSize(i int) float64 {
	n := 0.0
	for _, flt := range inp.segs {
		if v := flt.DictValues(i); v != nil {
			n += float64(v.N)
		}
	}
	return n
}

// distinctValues reports whether the values of expression i, which has a
// dictionary, are known to differ from each other as group keys.
func distinctValues(seg *scan.Segment, i int) bool {
	ep := seg.Exprs[i]
	if ep.Mode != scan.ModeColumn || !seg.Cols[ep.Col].IsDict() || seg.Cols[ep.Col].Cast || seg.Cols[ep.Col].IsBuildSide() {
		return false
	}
	if kernel.IsStructured(seg.Cols[ep.Col].Type) {
		return false
	}
	if seg.Cols[ep.Col].Values.Packed() {
		return true
	}
	switch v := seg.Cols[ep.Col].Values.Whole(); v.Kind() {
	case schema.KindBytes, schema.KindInt32, schema.KindInt64:
		return !v.Const && !v.HasNulls()
	}
	return false
}

// codes adds the values of v to the key's cross-segment dictionary and returns their codes,
// followed by the code of NULL. That last entry is unused if v holds the results of an expression,
// which already end with the result for NULL. codes returns nil if the dictionary grows beyond the
// given number of values.
func (k *Key) codes(v *column.Vector, most int) []uint32 {
	n := v.N
	if v.Const {
		n = 1
	}
	out := make([]uint32, n+1)
	text := v.Kind() == schema.KindBytes && !v.HasNulls()
	for i := range n {
		// Adjacent dictionary values often yield the same result.
		if text && i > 0 && bytes.Equal(v.Bytes(i), v.Bytes(i-1)) {
			out[i] = out[i-1]
			continue
		}
		if out[i] = k.dict.Code(v, i); k.dict.Size() > most+1 {
			return nil
		}
	}
	return out
}

// sameDictionary reports whether two string or integer dictionaries are identical, so that they can
// share codes.
func sameDictionary(x, y *segment.Values) bool {
	if x == nil || x.Packed() || y.Packed() {
		return false
	}
	a, b := x.Whole(), y.Whole()
	if a.Const || b.Const || a.N != b.N || a.HasNulls() || b.HasNulls() || a.Kind() != b.Kind() {
		return false
	}
	switch a.Kind() {
	case schema.KindInt32:
		return slices.Equal(a.Int32s[:a.N], b.Int32s[:b.N])
	case schema.KindInt64:
		return slices.Equal(a.Int64s[:a.N], b.Int64s[:b.N])
	case schema.KindBytes:
		return slices.Equal(a.Offsets[:a.N+1], b.Offsets[:b.N+1]) && bytes.Equal(a.Data, b.Data)
	}
	return false
}
