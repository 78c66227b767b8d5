package immutable

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// openBlocks decodes the block directory of a column's dictionary. It returns nil if there is none.
func openBlocks(c *format.Column) (*index.Blocks, []format.DictionaryBlock, error) {
	b := c.Dictionary()
	if b == nil {
		return nil, nil, nil
	}
	dir, err := b.DictionaryBlocks(c.Meta.Cardinality)
	if dir == nil {
		return nil, nil, err
	}
	separators, err := index.OpenDictionary(encoding.AlignedCopy(dir.Separators), len(dir.Blocks)-1, c.Meta.Type)
	if err != nil {
		return nil, nil, err
	}
	return &index.Blocks{
		Type: c.Meta.Type, N: int(c.Meta.Cardinality), Packed: b.Role == format.RoleTexts, Bytes: int64(b.Length), Shift: dir.Shift, Separators: separators,
	}, dir.Blocks, nil
}

// blockPieces maps the blocks of a large dictionary to pieces.
type blockPieces struct {
	*index.Blocks
	// values and tables have an element for each block. A table may be nil, or be that of the previous block.
	values []blockcache.Piece
	tables []*blockcache.Piece
}

// newBlockPieces returns nil if the column has no dictionary, or one without blocks.
func newBlockPieces(c *format.Column) (*blockPieces, error) {
	blocks, extents, err := openBlocks(c)
	if blocks == nil {
		return nil, err
	}
	b := &blockPieces{blocks, make([]blockcache.Piece, len(extents)), make([]*blockcache.Piece, len(extents))}
	sum := func(e format.Extent) blockcache.Sum {
		return blockcache.Sum{Offset: int64(c.Dictionary().Offset + e.Offset), Length: int64(e.Length), CRC: e.CRC}
	}
	for i, e := range extents {
		b.values[i].Sum = sum(e.Values)
		if i > 0 && e.Table == extents[i-1].Table {
			b.tables[i] = b.tables[i-1]
		} else if e.Table.Length > 0 {
			b.tables[i] = &blockcache.Piece{Sum: sum(e.Table)}
		}
	}
	return b, nil
}

// appendBlocks appends the pieces of the blocks that are marked in wanted, or of all blocks if wanted is nil.
func (b *blockPieces) appendBlocks(dst []*blockcache.Piece, wanted []bool) []*blockcache.Piece {
	var last *blockcache.Piece
	for i, table := range b.tables {
		if wanted != nil && !wanted[i] {
			continue
		}
		if dst = append(dst, &b.values[i]); table != last {
			dst, last = appendNonNil(dst, table), table
		}
	}
	return dst
}

// inBlocks reports whether the view reads the column's dictionary one block at a time. It does unless
// the dictionary is small or the query may use all of its values.
func (v *View) inBlocks(p *columnPieces) bool {
	_, lookups := v.needs.Lookups[p.entry.Meta.ID]
	return p.blocks != nil && (lookups || !slices.Contains(v.needs.Opened, p.entry.Meta.ID))
}

// maxBlockMisses is the number of blocks of a dictionary that are fetched on demand, one round trip
// each, before the view fetches all the others.
const maxBlockMisses = 2

// blockDictionary returns a dictionary that reads through the view. Like stripes, its blocks are
// looked up in the cache on every read. Those that were not prefetched stay pinned until Unload.
func (v *View) blockDictionary(p *columnPieces) *index.Dictionary {
	var misses atomic.Int64
	b, whole := p.blocks, p.values()
	d := b.Dictionary(func(i int) *index.Dictionary {
		if block := v.session.Peek(&b.values[i]); block != nil {
			return block.(*index.Dictionary)
		}
		if v.retained != nil {
			if block, ok := v.retained.blocks.Load(&b.values[i]); ok {
				return block.(*index.Dictionary)
			}
		}
		missed := func() {
			if misses.Add(1) > maxBlockMisses {
				v.pin(b.appendBlocks(nil, nil))
			} else {
				v.pin(appendNonNil(nil, &b.values[i], b.tables[i]))
			}
		}
		block := v.openWithHead(p, &b.values[i], b.tables[i], missed, func(table, raw []byte) (any, error) {
			return b.Open(i, raw, table)
		})
		if v.retained != nil {
			v.retained.blocks.Store(&b.values[i], block)
		}
		return block.(*index.Dictionary)
	}, func() *index.Dictionary {
		d, _ := v.session.Peek(whole).(*index.Dictionary)
		return d
	})
	d.SetIdentity(p.dictionary)
	return d
}

// prefetch fetches rows in up to two phases: first their stripes, and then the dictionary blocks
// that the ids in those stripes refer to.
type prefetch struct {
	view    *View
	stripes *blockcache.Pin
	bytes   int64
	// rows lists the rows whose dictionary blocks are fetched. whole lists the columns whose large
	// dictionaries are fetched with the stripes instead, and only remain to be opened.
	rows  []segment.Rows
	whole []*columnPieces
	// started is closed once err and blocks are final. It is nil if there is no second phase.
	started chan struct{}
	err     error

	// mu is held while the ids are read, which takes no I/O. The view is thus not used after Release.
	mu       sync.Mutex
	blocks   *blockcache.Pin
	released bool
}

// startBlocks starts the second phase as soon as the first has finished.
func (f *prefetch) startBlocks() {
	f.started = make(chan struct{})
	safego.Go(nil, func() error {
		if err := f.stripes.Wait(); err != nil {
			return f.view.segmentError(err)
		}
		return segment.Guard(f.pinBlocks)
	}, func(err error) {
		f.err = err
		close(f.started)
	})
}

func (f *prefetch) pinBlocks() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.released {
		return nil
	}
	v, ids := f.view, idPool.Get().(*[idStep]uint32)
	defer idPool.Put(ids)
	for _, p := range f.whole {
		pin := v.session.Pin(v.object, p.values())
		_, err := pin.Open(0, func(raw []byte) (any, error) { return p.openDictionary(v.window(p.values(), raw)) })
		if pin.Release(); err != nil {
			return v.columnError(p, err)
		}
	}
	var all []*blockcache.Piece
	for _, r := range f.rows {
		p := v.pieces(r.Column)
		c, err := v.openColumn(p)
		if err != nil {
			return v.columnError(p, err)
		}
		wanted := make([]bool, len(p.blocks.values))
		for _, d := range r.Docs {
			for from, to := d.From, min(d.To, c.rows); from < to; from += idStep {
				part := ids[:min(idStep, to-from)]
				c.ids.Read(from, part)
				for _, id := range part {
					wanted[id>>p.blocks.Shift] = true
				}
			}
		}
		all = p.blocks.appendBlocks(all, wanted)
	}
	f.blocks = v.session.Pin(v.object, all...)
	return nil
}

// Bytes implements segment.Prefetch.
func (f *prefetch) Bytes() int64 { return f.bytes }

// Ready implements segment.Prefetch.
func (f *prefetch) Ready() bool {
	if f.started == nil {
		return f.stripes.Ready()
	}
	select {
	case <-f.started:
		return f.blocks == nil || f.blocks.Ready()
	default:
		return false
	}
}

// Wait implements segment.Prefetch.
func (f *prefetch) Wait() error {
	if f.started == nil {
		return f.view.segmentError(f.stripes.Wait())
	}
	if <-f.started; f.blocks == nil {
		return f.err
	}
	return f.view.segmentError(f.blocks.Wait())
}

// Release implements segment.Prefetch.
func (f *prefetch) Release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.released = true
	if f.stripes.Release(); f.blocks != nil {
		f.blocks.Release()
	}
}
