package immutable

import (
	"fmt"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/format"
)

// View is one query's handle to a remote segment. It pins dictionaries and indexes from first use
// until Unload, and row data and dictionary blocks only while they are being read or prefetched.
// Decoding and validation use the same code as local files.
type View struct {
	*Remote
	session  *blockcache.Session
	needs    segment.Needs
	retained *retainedPieces // if set, the view pins a piece only while opening it, and needs no Unload

	mu     sync.Mutex // guards the fields below
	open   map[uint32]*viewColumn
	pins   []*blockcache.Pin
	pinned map[*blockcache.Piece]pinRef
	bytes  int64 // total size of the pinned pieces
}

// pinRef identifies a pinned byte range as entry i of a blockcache.Pin.
type pinRef struct {
	pin *blockcache.Pin
	i   int
}

var (
	_ segment.Remote          = (*View)(nil)
	_ segment.Identified      = (*View)(nil)
	_ segment.PruningIndexed  = (*View)(nil)
	_ segment.StarTreeIndexed = (*View)(nil)
)

// View returns a handle that reads the segment through the block cache session s. The caller must
// release the view.
func (r *Remote) View(s *blockcache.Session) *View { return &View{Remote: r, session: s} }

// Identity implements segment.Identified.
func (v *View) Identity() *segment.Identity { return v.identity }

// Retain implements segment.Segment. It always fails, because a view has a single owner.
func (v *View) Retain() bool { return false }

// Release implements segment.Segment.
func (v *View) Release() { v.Unload() }

// CacheUsage implements segment.Remote.
func (v *View) CacheUsage() (limit, held int64) {
	s := v.session.Cache().Stats()
	return s.MemoryLimit, s.PinnedBytes
}

// Expect implements segment.Remote.
func (v *View) Expect(n segment.Needs) (bytes int64) {
	v.Unload()
	v.needs, v.open = n, nil
	all := v.toLoad()
	late := slices.Concat(n.Late, v.subColumns(n.Late...), v.subColumns(n.Opened...))
	v.each(late, func(p *columnPieces) { all = v.appendCore(all, p) })
	v.each(n.Searched, func(p *columnPieces) {
		all = appendNonNil(all, p.buffer(format.RoleText), p.buffer(format.RoleJSON), p.buffer(format.RoleGeo))
	})
	for i := 0; n.Trees && i < len(v.trees); i++ {
		all = append(all, &v.trees[i])
	}
	for _, p := range all {
		bytes += p.Length
	}
	return bytes
}

// each calls f for each listed column that exists in the segment.
func (v *View) each(columns []uint32, f func(*columnPieces)) {
	for _, id := range columns {
		if p := v.pieces(id); p != nil {
			f(p)
		}
	}
}

// toLoad returns the byte ranges that Load fetches: the dictionaries, NULL bitmaps, indexes and
// zone maps that the query needs before it reads any rows.
func (v *View) toLoad() (all []*blockcache.Piece) {
	v.each(v.needs.Opened, func(p *columnPieces) {
		all = v.appendCore(all, p)
		id := p.entry.Meta.ID
		if v.inBlocks(p) {
			wanted := make([]bool, len(p.blocks.values))
			for _, x := range v.needs.Lookups[id] {
				wanted[p.blocks.Find(x)] = true
			}
			all = p.blocks.appendBlocks(all, wanted)
		}
		if v.searched(id) {
			all = appendNonNil(all, p.index(format.RoleInverted), p.index(format.RoleRange))
		}
		if v.zoned(id) {
			all = appendNonNil(all, p.buffer(format.RoleZones))
		}
	})
	return all
}

func (v *View) searched(id uint32) bool { return slices.Contains(v.needs.Searched, id) }

func (v *View) zoned(id uint32) bool { return v.searched(id) || slices.Contains(v.needs.Ordered, id) }

// Load implements segment.Remote.
func (v *View) Load() error {
	if pin := v.pin(v.toLoad()); pin != nil {
		return v.segmentError(pin.Wait())
	}
	return nil
}

// pin keeps the given pieces in the block cache until Unload. It returns a handle for the pieces
// that were not pinned yet, or nil if all were.
func (v *View) pin(all []*blockcache.Piece) *blockcache.Pin {
	if v.retained != nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.pinLocked(all)
}

func (v *View) pinLocked(all []*blockcache.Piece) *blockcache.Pin {
	all = slices.DeleteFunc(all, func(p *blockcache.Piece) bool { return v.pinned[p].pin != nil })
	if len(all) == 0 {
		return nil
	}
	pin := v.session.Pin(v.object, all...)
	if v.pinned == nil {
		v.pinned = make(map[*blockcache.Piece]pinRef, len(all))
	}
	for i, p := range all {
		v.pinned[p] = pinRef{pin, i}
	}
	v.pins, v.bytes = append(v.pins, pin), v.bytes+pin.Bytes()
	return pin
}

// Held implements segment.Remote.
func (v *View) Held() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.bytes
}

// Unload implements segment.Remote.
func (v *View) Unload() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, pin := range v.pins {
		pin.Release()
	}
	for id, c := range v.open {
		if c.late {
			c.lateCol.Store(nil)
		} else {
			delete(v.open, id) // let the dictionary be garbage-collected
		}
	}
	v.pins, v.pinned, v.bytes = nil, nil, 0
}

// Fetch implements segment.Remote.
func (v *View) Fetch(rows []segment.Rows) segment.Prefetch {
	f := &prefetch{view: v}
	var all []*blockcache.Piece
	add := func(p *columnPieces, r segment.Rows) {
		if v.opensPerRead(p) {
			return
		}
		id, blocks := p.entry.Meta.ID, v.inBlocks(p) && !r.OnlyIDs
		if blocks || id != r.Column || !slices.Contains(v.needs.Opened, id) {
			all = v.appendCore(all, p)
		}
		if blocks || v.pinsStripes(p) {
			all = v.appendRows(all, p, r.Docs)
		}
		if !blocks {
			return
		}
		var n int64
		for _, d := range r.Docs {
			n += int64(d.To - d.From)
		}
		if n >= segment.BlockRows || v.session.Peek(p.values()) != nil { // so many rows probably use all blocks
			all, f.whole = append(all, p.values()), append(f.whole, p)
			return
		}
		f.rows = append(f.rows, segment.Rows{Column: id, Docs: r.Docs})
		f.bytes += min(n*p.blocks.Bytes/int64(len(p.blocks.values)), p.blocks.Bytes)
	}
	for _, r := range rows {
		v.each(append(v.subColumns(r.Column), r.Column), func(p *columnPieces) { add(p, r) })
	}
	f.stripes = v.session.Pin(v.object, all...)
	if f.bytes += f.stripes.Bytes(); f.rows != nil || f.whole != nil {
		f.startBlocks()
	}
	return f
}

func (v *View) segmentError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("segment %s: %w", v.Metadata().Name, err)
}

// openPiece pins p until Unload and decodes it with open, which receives a Segment backed by only
// that piece. The result is shared with other queries, so it must not reference the view.
func openPiece[T any](v *View, p *blockcache.Piece, open func(*Segment) (T, error)) (x T, err error) {
	var at pinRef
	if v.retained != nil {
		at.pin = v.session.Pin(v.object, p)
		defer at.pin.Release()
	} else {
		v.mu.Lock()
		v.pinLocked([]*blockcache.Piece{p})
		at = v.pinned[p]
		v.mu.Unlock()
	}
	value, err := at.pin.Open(at.i, func(raw []byte) (any, error) { return open(v.window(p, raw)) })
	if err != nil {
		return x, err
	}
	x, _ = value.(T) // the assertion fails if open returned a nil interface
	return x, nil
}

// window wraps raw, the fetched content of the byte range p, in a Segment, so that the code for
// local files can decode it. The rest of the file cannot be read through the result.
func (r *Remote) window(p *blockcache.Piece, raw []byte) *Segment {
	s := &Segment{data: raw, first: uint64(p.Offset), footer: r.footer}
	s.refs.Store(1)
	return s
}

// PruningIndex implements segment.PruningIndexed. It exposes indexes only for the columns in
// Needs.Searched.
func (v *View) PruningIndex(t *segment.IndexType, columnID uint32) (segment.PruningIndex, error) {
	p, role := v.pieces(columnID), format.Role(t.Pruning.Role)
	if p == nil || p.buffer(role) == nil || !v.searched(columnID) {
		return nil, nil
	}
	piece := p.buffer(role)
	pin := v.session.Pin(v.object, piece)
	defer pin.Release()
	x, err := pin.Open(0, func(raw []byte) (any, error) { return v.window(piece, raw).openPruningIndex(t, p.entry) })
	if err != nil {
		return nil, err
	}
	return x.(segment.PruningIndex), nil
}

// StarTrees implements segment.StarTreeIndexed.
func (v *View) StarTrees() []segment.StarTree {
	var trees []segment.StarTree
	for i := range v.trees {
		trees = append(trees, viewTree{v, i})
	}
	return trees
}

// viewTree is a star-tree of a remote segment, which is fetched whole.
type viewTree struct {
	view *View
	i    int
}

// Meta implements segment.StarTree.
func (t viewTree) Meta() *segment.StarTreeMeta { return &t.view.footer.StarTrees[t.i].Meta }

// Records implements segment.StarTree.
func (t viewTree) Records() (segment.StarTreeRecords, error) {
	v, entry, piece := t.view, &t.view.footer.StarTrees[t.i], &t.view.trees[t.i]
	all := []*blockcache.Piece{piece}
	v.each(entry.Meta.Dimensions, func(p *columnPieces) { all = appendNonNil(all, p.values()) })
	v.pin(all)
	dims := map[uint32]*Column{}
	for i := range entry.Dimensions {
		id := entry.Dimensions[i].Meta.ID
		if p := v.pieces(id); p != nil {
			dims[id] = &Column{entry: p.entry, meta: p.entry.Meta, rows: v.NumDocs()}
			if err := v.openDictionary(dims[id], p, false); err != nil {
				return nil, fmt.Errorf("star-tree: %w", v.segmentError(err))
			}
		}
	}
	recs, err := openPiece(v, piece, func(s *Segment) (*treeRecords, error) {
		tree := starTree{seg: s, entry: entry}
		return tree.open(func(id uint32) (*Column, error) { return dims[id], nil })
	})
	if err != nil {
		return nil, fmt.Errorf("star-tree: %w", v.segmentError(err))
	}
	return recs, nil
}
