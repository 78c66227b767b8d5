package mutable

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/shred"
)

const (
	// maxCachedPaths limits how many JSON paths a segment caches as sub-columns. For any other
	// path, queries parse the JSON documents.
	maxCachedPaths = 128
	// maxPathBytes limits the memory of a cached path's keys, which no account is charged for.
	maxPathBytes = 1 << 10
	// extractRows is the number of JSON documents from which a path is extracted per batch. It must
	// divide segment.BlockRows.
	extractRows = 1024
	// extractBytes limits the decoded size of the documents in one batch. A row limit is not enough, because
	// repeated or compressed documents are much larger when decoded than they are in the segment.
	extractBytes = 4 << 20
	// missing marks a row without a value in cachedPath.types.
	missing = segment.NumJSONTypes
)

// Indexes into cachedPath.writers. Each JSON type other than object uses its segment.JSONType as
// its index. The two writers after them store the path's numbers as floats and as counts of
// fractional digits.
const (
	floatsWriter = segment.JSONObject + iota
	scalesWriter
	numWriters
)

// pathCache holds the sub-columns of the JSON paths that queries have used. Readers derive it from
// the documents, so the writer, the journal and the sealed file do not depend on it.
type pathCache struct {
	mu    sync.Mutex
	paths []*cachedPath
	bytes *atomic.Int64 // outlives the segment, for its cleanup
}

func (c *pathCache) grow(bytes int64) {
	c.bytes.Add(bytes)
	lazyIndexes.bytes.Add(bytes)
}

// cachedPath holds the values at one path for a prefix of the segment's rows.
type cachedPath struct {
	parent uint32
	keys   []string
	// firstID is the first of the path's sub-column IDs. writers[t] writes column firstID + t.
	firstID uint32
	indexed bool // the table has an index on the path

	lock   chan struct{} // a mutex whose waiters can be canceled; guards the fields below
	types  []segment.JSONType
	counts [missing + 1]uint32
	// writers holds the sub-column writer for each JSON type. An entry is nil until the path has a
	// value of that type.
	writers [numWriters]*columnWriter
	held    int64
	// numberRows is the row count of the float and scale sub-columns. They stop growing once
	// inexact is set, which happens if a number cannot be stored exactly in that form.
	numberRows int
	inexact    bool
	// broken is true after an eviction, an incomplete append, or a value that cannot be stored.
	broken bool
}

// path finds or adds a path. It returns nil if the cache is full or the path is too long.
func (c *pathCache) path(parent uint32, keys []string, indexed bool, maxBytes int64) *cachedPath {
	if !indexed && pathBytes(keys) > maxPathBytes {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.paths {
		if p.parent == parent && slices.Equal(p.keys, keys) {
			return p
		}
	}
	slot := len(c.paths)
	// A path takes memory for every row, even if few documents have it.
	if slot < maxCachedPaths && (maxBytes == 0 || c.bytes.Load() < maxBytes) && lazyIndexes.haveRoom(0) {
		c.paths = append(c.paths, nil)
	} else if slot = slices.IndexFunc(c.paths, c.tryEvict); slot < 0 {
		return nil
	}
	id := segment.FirstSubColumnID + uint32(slot)*uint32(numWriters)
	p := &cachedPath{parent: parent, firstID: id, indexed: indexed, lock: make(chan struct{}, 1)}
	for _, key := range keys {
		p.keys = append(p.keys, strings.Clone(key)) // a substring would keep the whole statement alive
	}
	c.paths[slot] = p
	return p
}

func pathBytes(keys []string) (n int) {
	const headerBytes = 16
	for _, key := range keys {
		n += headerBytes + len(key)
	}
	return n
}

// tryEvict discards the cached path p if it is not locked and no document has the path, and reports
// whether it did. No query has received the sub-column IDs of such a path, so another path can
// reuse them.
func (c *pathCache) tryEvict(p *cachedPath) bool {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	default:
		return false
	}
	if int(p.counts[missing]) < len(p.types) {
		return false
	}
	p.broken = true
	c.grow(-p.held)
	return true
}

// viewPaths implements segment.JSONPaths for column i of a state.
type viewPaths struct {
	st *state
	i  int
}

// Lookup implements segment.JSONPaths.
func (v viewPaths) Lookup(ctx context.Context, keys []string) (segment.JSONPath, bool, error) {
	out, cache := segment.JSONPath{Keys: keys}, &v.st.seg.paths
	p := cache.path(v.st.cols[v.i].id, keys, v.isIndexed(keys), v.st.seg.cfg.PathCacheBytes)
	if p == nil {
		return out, false, nil
	}
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return out, false, ctx.Err()
	}
	if err := p.catchUp(ctx, v.st.column(v.i), cache); err != nil || p.broken || len(p.types) < int(v.st.rows) {
		return out, false, err
	}
	counts := p.counts
	for _, t := range p.types[v.st.rows:] {
		counts[t]--
	}
	copy(out.Counts[:], counts[:])
	publish := func(w *columnWriter, present uint32) uint32 {
		if _, ok := v.st.subColumns.Load(w.id); !ok {
			v.st.subColumns.Store(w.id, p.snapshot(w, v.st.rows, present))
		}
		return w.id
	}
	for t := range segment.JSONObject {
		if counts[t] > 0 {
			out.Columns[t] = publish(p.writers[t], counts[t])
		}
	}
	if counts[segment.JSONNumber] > 0 && !p.inexact {
		n := counts[segment.JSONInt] + counts[segment.JSONNumber]
		out.Floats, out.Scales = publish(p.writers[floatsWriter], n), publish(p.writers[scalesWriter], n)
	}
	return out, true, nil
}

// isIndexed reports whether the config with which the segment was created has an index on a path.
func (v viewPaths) isIndexed(keys []string) bool {
	cfg := v.st.seg.cfg.Table.Config
	return cfg != nil && slices.ContainsFunc(cfg.Indexing.JSONPaths[v.st.cols[v.i].name], func(path string) bool {
		indexed, err := jsonmatch.ParseKeys(path)
		return err == nil && slices.Equal(indexed, keys)
	})
}

// Open implements segment.JSONPaths.
func (v viewPaths) Open(seg segment.Segment, keys []string) segment.JSONReader {
	return shred.OpenText(seg, v.st.cols[v.i].id, keys)
}

// Inputs implements segment.JSONPaths.
func (v viewPaths) Inputs([]string) []uint32 { return []uint32{v.st.cols[v.i].id} }

// snapshot returns a reader for a prefix of the sub-column w. rows is the length of the prefix, and
// present is its number of non-NULL values.
func (p *cachedPath) snapshot(w *columnWriter, rows, present uint32) *Column {
	st := w.state()
	if int(rows) == len(p.types) {
		return newColumn(&st, rows)
	}
	// A query on a newer view has already extracted more rows. The dictionary and the min/max
	// bounds may therefore include values that this view cannot see.
	st.nulls = rows - present
	if int(rows) < len(st.closed)*segment.BlockRows {
		// The posting lists of closed blocks would include rows beyond this view, so disable the
		// index.
		info := *st.columnInfo
		info.inverted, st.columnInfo = false, &info
	}
	c := newColumn(&st, rows)
	c.Meta().Truncated = true
	return c
}

// catchUp extracts the path from the rows of docs that are not cached yet. It stops early if the caches are full,
// because paths that were added while the segment was small can grow to any size.
func (p *cachedPath) catchUp(ctx context.Context, docs *Column, cache *pathCache) error {
	defer runtime.KeepAlive(docs) // keep memory-mapped blocks from being unmapped
	var batch column.Vector
	var values [segment.JSONObject]column.Vector
	for from := len(p.types); from < int(docs.rows) && !p.broken && lazyIndexes.haveRoom(0); from = len(p.types) {
		if err := ctx.Err(); err != nil {
			return err
		}
		n := docs.rowsWithin(uint32(from), min(extractRows-from%extractRows, int(docs.rows)-from), extractBytes)
		if err := docs.Read(uint32(from), n, &batch); err != nil {
			return err
		}
		// Set broken in advance, so that a panic cannot leave a half-updated path in use.
		p.broken = true
		ok := p.extract(docs.st.typ, &batch, &values)
		for t := range segment.JSONObject {
			ok = ok && (p.counts[t] == 0 || p.append(t, &values[t], from, len(p.types)) == nil)
		}
		if ok && p.counts[segment.JSONNumber] > 0 && !p.inexact {
			p.inexact = !p.appendNumbers(&values)
		}
		p.broken = !ok
		held := int64(cap(p.types))
		for _, w := range p.writers {
			if w != nil {
				held += w.heldBytes()
			}
		}
		cache.grow(held - p.held)
		p.held = held
	}
	return nil
}

// extract reads the path's value from each document and appends it to the vector for its JSON type.
// Trailing NULLs are not appended, so the vectors may be shorter than docs. It returns false if a
// value cannot be parsed.
func (p *cachedPath) extract(typ schema.Type, docs *column.Vector, values *[segment.JSONObject]column.Vector) bool {
	for t := range segment.JSONObject {
		values[t].Reset(t.ColumnType())
	}
	find, parse := shred.Find, shred.ParseValue
	if typ == schema.JSON {
		find, parse = shred.FindVerbatim, func(text []byte) (shred.Value, bool) { return shred.ParseVerbatim(text), true }
	}
	for i := range docs.N {
		t := missing
		if text := find(docs.Bytes(i), p.keys); text != nil && !docs.IsNull(i) {
			v, ok := parse(text)
			if !ok {
				return false
			}
			if t = v.Type; t != segment.JSONObject {
				extendWithNulls(&values[t], i)
				v.AppendTo(&values[t])
			}
		}
		p.types = append(p.types, t)
		p.counts[t]++
	}
	return true
}

// appendNumbers extends the float and scale sub-columns to cover all extracted rows, and reports
// whether it succeeded. Those sub-columns start only when the first non-integer appears, so the
// earlier integers have to be read back from their own sub-column.
func (p *cachedPath) appendNumbers(scratch *[segment.JSONObject]column.Vector) bool {
	for from := p.numberRows; from < len(p.types); from = p.numberRows {
		to := min(from+extractRows-from%extractRows, len(p.types))
		for _, t := range []segment.JSONType{segment.JSONInt, segment.JSONNumber} {
			if w := p.writers[t]; w != nil && p.snapshot(w, uint32(len(p.types)), p.counts[t]).Read(uint32(from), to-from, &scratch[t]) != nil {
				return false
			}
		}
		floats, scales := column.New(schema.Float64, to-from), column.New(schema.Int64, to-from)
		for i, t := range p.types[from:to] {
			if t != segment.JSONInt && t != segment.JSONNumber {
				floats.AppendNull()
				scales.AppendNull()
			} else if !shred.AppendNumber(floats, scales, &scratch[t], i) {
				return false
			}
		}
		if p.append(floatsWriter, floats, from, to) != nil || p.append(scalesWriter, scales, from, to) != nil {
			return false
		}
		p.numberRows = to
	}
	return true
}

func extendWithNulls(v *column.Vector, n int) {
	for v.N < n {
		v.AppendNull()
	}
}

// append writes values, padded with NULLs, as rows [from, to) of writers[t].
func (p *cachedPath) append(t segment.JSONType, values *column.Vector, from, to int) error {
	scratch := scratches.Get().(*[segment.BlockRows]uint32)
	defer scratches.Put(scratch)
	if p.writers[t] == nil {
		// Numeric paths get no inverted index. They use a range index, which exists only in sealed
		// segments.
		st := storage{dictionary: true, inverted: p.indexed && !values.Type.IsNumeric()}
		w, err := newColumnWriter(&schema.Field{ID: p.firstID + uint32(t), Type: values.Type}, st)
		if err != nil {
			return err
		}
		w.storage.dictionary = false // every type starts with a dictionary, but may abandon it
		// Let string sub-columns tolerate more distinct values before they give up dictionary
		// encoding. Sub-columns are built by queries, so a large dictionary does not slow down
		// ingestion.
		w.storage.warmsUp = t == segment.JSONString
		nulls := column.New(w.typ, 0)
		extendWithNulls(nulls, min(from, extractRows))
		for at := 0; at < from; at += extractRows {
			w.take(&column.Encoded{N: nulls.N, Values: nulls}, 0, min(extractRows, from-at), at%segment.BlockRows, scratch[:])
		}
		p.writers[t] = w
	}
	extendWithNulls(values, to-from)
	padNulls(values)
	rows := column.Encoded{N: values.N, Values: values}
	if err := p.writers[t].check(&rows, rows.N); err != nil {
		return err
	}
	p.writers[t].take(&rows, 0, rows.N, from%segment.BlockRows, scratch[:])
	return nil
}
