package domain

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// build adds the values of dicts to the global dictionary. It returns false if stop returns true or
// if the dictionary exceeds limit bytes. In the latter case it also clears the dictionary.
func (d *domain) build(dicts []Source, limit int64, stop func() bool) bool {
	ok := d.seed(dicts, limit, stop)
	for i := range dicts {
		if !ok {
			break
		}
		d.table(&dicts[i])
		ok = d.bytes() <= limit && !stop()
	}
	if !ok && !stop() {
		d.clear()
	}
	return ok
}

// seed initializes an empty global dictionary by merging the sorted segment dictionaries, which is
// faster than hashing and preserves order. It returns false if it was stopped or would exceed limit
// bytes.
func (d *domain) seed(dicts []Source, limit int64, stop func() bool) bool {
	if d.dict.Size() > 1 {
		return true
	}
	if d.dict.Values.Kind() != schema.KindBytes {
		d.seedIntegers(&dicts[0])
		return true
	}
	var ordered []Source
	for i := range dicts {
		if dicts[i].Ordered {
			ordered = append(ordered, dicts[i])
		}
	}
	if len(ordered) == 0 {
		return true
	}
	if mergeBytes(ordered) > 2*limit {
		return false
	}
	u := mergeDictionaries(ordered, stop)
	switch {
	case u == nil:
		return !stop()
	case u.memoryBytes()+u.bytes+4*int64(len(u.at)) > limit:
		return false
	}
	d.dict.Values, d.dict.borrowed, d.dict.held = u.values(ordered[0].Values), true, true
	d.sorted = d.dict.Values.N
	for i := range ordered {
		codes := u.tables[i]
		codes.used = d.shares
		d.tables[ordered[i].Identity] = codes
	}
	return true
}

// seedIntegers initializes an empty global dictionary with a copy of a segment's sorted integer
// dictionary. Its values are already distinct, so they are hashed only if another dictionary is
// added later.
func (d *domain) seedIntegers(first *Source) {
	if k := first.Values.Kind(); !first.Ordered || k != schema.KindInt32 && k != schema.KindInt64 {
		return
	}
	src := first.Values.Whole()
	if src.Const || src.HasNulls() {
		return
	}
	values := column.New(d.dict.Values.Type, src.N)
	kernel.Concat(values, src)
	d.tables[first.Identity] = &Codes{ByID: d.dict.Borrow(values), Ascends: true, used: d.shares}
	d.dict.held = true
}

// bytes returns the size of dict and the code tables.
func (d *domain) bytes() int64 {
	held := d.dict.Bytes()
	for _, codes := range d.tables {
		held += int64(cap(codes.ByID)) * 4
	}
	return held
}

// Merge builds a global dictionary that points into the segments' string dictionaries dicts instead
// of copying their values. It also returns the ID-to-code mapping of each segment. The result is
// cached if all dicts are sorted and it is within the size limit. Otherwise it stays charged to the
// query's memory budget mem. Merge returns nil if the values are not strings, mem is exhausted, or
// stop returns true.
func (c *Cache) Merge(mem *pool.Memory, key Key, dicts []Source, stop func() bool) (*Dict, []*Codes) {
	if dicts[0].Values.Kind() != schema.KindBytes {
		return nil, nil
	}
	d := c.domain(key)
	d.mu.Lock()
	defer d.mu.Unlock()
	defer c.account(key, d)
	if dict, tables := d.merged.view(dicts); dict != nil {
		return dict, tables
	}
	u := mergeWithin(mem, dicts, stop)
	if u == nil {
		return nil, nil
	}
	if u.ordered && u.memoryBytes() <= c.maxDomainBytes() {
		kept := *u
		kept.vals = nil
		d.merged = &kept
		_ = mem.Reserve(-u.memoryBytes())
	}
	return u.dict(dicts[0].Values), u.tables
}

// mergeWithin runs mergeDictionaries within the memory budget mem. It reserves the peak usage up
// front and returns nil if that fails. Afterwards, only the size of the result stays reserved.
func mergeWithin(mem *pool.Memory, dicts []Source, stop func() bool) *dictUnion {
	need := mergeBytes(dicts)
	if mem.Reserve(need) != nil {
		return nil
	}
	u := mergeDictionaries(dicts, stop)
	if u != nil {
		need -= u.memoryBytes()
	}
	_ = mem.Reserve(-need)
	return u
}
