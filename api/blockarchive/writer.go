package blockarchive

import (
	"bytes"
	"context"
	"encoding/binary"
	"iter"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

const (
	// maxPackBytes limits a pack, unless it consists of a single larger block.
	maxPackBytes = 16 << 20
	// maxRequests and maxUploadBytes limit the concurrent requests and the packs held in memory.
	maxRequests    = 16
	maxUploadBytes = 64 << 20

	// Every Upload creates a small pack object for each write partition with a trickle of writes,
	// which adds up to thousands before the partition's segment is sealed. To keep restores fast,
	// Upload merges mergeFanIn consecutive packs smaller than smallPackBytes into one. maxMerges
	// limits these merges, and thus the time that they add to an Upload. The limit is raised in
	// proportion to the number of new packs, so that merging keeps up with many partitions.
	smallPackBytes = 256 << 10
	mergeFanIn     = 32
	maxMerges      = 4
)

// Source returns the verified data of a committed block. It is called concurrently.
type Source func(ctx context.Context, b *pb.WriteBlock) ([]byte, error)

// Writer archives a cluster's committed write blocks in the deep store, grouped into objects called
// packs. It is not safe for concurrent use.
//
// INVARIANT: after Upload has succeeded and Unused has dropped to zero, the cluster's packs hold
// exactly the blocks that were passed to Upload. A pack that also holds any other block is
// replaced, so that erased rows do not survive in the archive.
type Writer struct {
	store   objstore.Store
	cluster string

	mu sync.Mutex // guards the fields below against the Writer's own goroutines
	// packs lists the stored pack objects by table ID, including those of the clusters that this
	// cluster was restored from.
	packs    map[uint32][]pack
	unused   map[pack]bool // the cluster's own packs that the last Upload did not need
	modified bool
}

// OpenWriter lists the packs of a cluster and of its predecessors, the clusters that it was
// restored from. The packs of predecessors are only read, as a source of blocks.
//
// The caller must read the cluster state that it passes to Upload after this call. Otherwise a pack
// that another process wrote from a later state would count as unused.
func OpenWriter(ctx context.Context, store objstore.Store, cluster string, predecessors []string) (*Writer, error) {
	packs, err := listPacks(ctx, store, append([]string{cluster}, predecessors...), "")
	if err != nil {
		return nil, err
	}
	return &Writer{store: store, cluster: cluster, packs: packs}, nil
}

// extent is a sequence of consecutive blocks that is stored, or about to be stored, as one pack
// object.
type extent struct {
	blocks []*pb.WriteBlock
	pack   pack // describes the object; its size is only an upper bound until stored is true
	stored bool
}

// Upload makes sure that every block is in a pack. tables yields the committed blocks of each table
// in row order. A block that has no inline data and is in no existing pack is read from source.
// Upload makes no request if nothing is missing, and one failed pack does not stop the others.
func (w *Writer) Upload(ctx context.Context, tables iter.Seq[[]*pb.WriteBlock], source Source) error {
	w.unused = nil
	var all []extent
	for blocks := range tables {
		if len(blocks) > 0 {
			all = append(all, w.plan(blocks)...)
		}
	}
	all = w.mergeSmallRuns(all)

	var g errgroup.Group
	g.SetLimit(maxRequests)
	memory := semaphore.NewWeighted(maxUploadBytes)
	for i := range all {
		if e := &all[i]; !e.stored {
			g.Go(func() error {
				weight := min(e.pack.bytes, maxUploadBytes)
				if err := memory.Acquire(ctx, weight); err != nil {
					return err
				}
				defer memory.Release(weight)
				return w.put(ctx, e, source)
			})
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}

	w.unused = map[pack]bool{}
	for _, packs := range w.packs {
		for _, p := range packs {
			if p.cluster == w.cluster {
				w.unused[p] = true
			}
		}
	}
	for _, e := range all {
		delete(w.unused, e.pack)
	}
	return nil
}

// plan groups the blocks of a table into one extent per pack object, reusing stored packs where
// possible. Of several stored packs that begin at the same row it picks the longest, so that all
// writers agree on which pack is redundant.
func (w *Writer) plan(blocks []*pb.WriteBlock) []extent {
	byFirstRow := map[uint64][]pack{}
	for _, p := range w.packs[blocks[0].TableId] {
		if p.cluster == w.cluster {
			byFirstRow[p.from] = append(byFirstRow[p.from], p)
		}
	}
	storedAt := func(i int) (longest extent) {
		for _, p := range byFirstRow[blocks[i].FirstSeq] {
			if held := w.blocksOf(p, blocks[i:]); len(held) > len(longest.blocks) {
				longest = extent{blocks: held, pack: p, stored: true}
			}
		}
		return longest
	}
	var extents []extent
	for i := 0; i < len(blocks); {
		e := storedAt(i)
		if !e.stored {
			end := i + 1
			for size := blocks[i].Bytes; end < len(blocks); end++ {
				size += blocks[end].Bytes
				if size > maxPackBytes || blocks[end].FirstSeq != endRow(blocks[end-1]) || storedAt(end).stored {
					break
				}
			}
			e = w.newExtent(blocks[i:end])
		}
		extents = append(extents, e)
		i += len(e.blocks)
	}
	return extents
}

// blocksOf returns the leading elements of blocks that the pack object p stores. It returns nil
// unless they match p's row range and fingerprint exactly.
func (w *Writer) blocksOf(p pack, blocks []*pb.WriteBlock) []*pb.WriteBlock {
	n := 1
	for n < len(blocks) && blocks[n].FirstSeq < p.to && blocks[n].FirstSeq == endRow(blocks[n-1]) {
		n++
	}
	if endRow(blocks[n-1]) != p.to || fingerprint(w.store, blocks[:n]) != p.fingerprint {
		return nil
	}
	return blocks[:n]
}

func (w *Writer) newExtent(blocks []*pb.WriteBlock) extent {
	p := pack{
		cluster: w.cluster, table: blocks[0].TableId, from: blocks[0].FirstSeq, to: endRow(blocks[len(blocks)-1]),
		fingerprint: fingerprint(w.store, blocks),
	}
	for _, b := range blocks {
		p.bytes += int64(b.Bytes) + int64(len(b.Id)) + 2*binary.MaxVarintLen32
	}
	return extent{blocks: blocks, pack: p}
}

// mergeSmallRuns replaces groups of mergeFanIn adjacent small extents with one extent each, so that
// a restore reads fewer objects. The number of merges is limited (see maxMerges).
func (w *Writer) mergeSmallRuns(extents []extent) []extent {
	added := 0
	for _, e := range extents {
		if !e.stored {
			added++
		}
	}
	for range maxMerges + added/(mergeFanIn-1) {
		at := findSmallRun(extents)
		if at < 0 {
			break
		}
		var merged []*pb.WriteBlock
		for _, e := range extents[at : at+mergeFanIn] {
			merged = append(merged, e.blocks...)
		}
		extents = slices.Replace(extents, at, at+mergeFanIn, w.newExtent(merged))
	}
	return extents
}

// findSmallRun returns the index of the first of mergeFanIn adjacent small packs, or -1.
func findSmallRun(extents []extent) int {
	start := 0
	for i, e := range extents {
		switch {
		case !e.stored || e.pack.bytes >= smallPackBytes:
			start = i + 1
		case i > start && (extents[i-1].pack.table != e.pack.table || extents[i-1].pack.to != e.pack.from):
			start = i
		case i+1-start == mergeFanIn:
			return start
		}
	}
	return -1
}

// put collects the data of an extent's blocks and uploads it as one pack object.
func (w *Writer) put(ctx context.Context, e *extent, source Source) error {
	w.mu.Lock()
	existing := &Reader{store: w.store, packs: w.packs[e.pack.table]}
	w.mu.Unlock()
	raw := make([]byte, 0, e.pack.bytes)
	for _, b := range e.blocks {
		data := b.Data
		if len(data) == 0 {
			var err error
			if data, err = existing.Read(ctx, b); err != nil {
				if data, err = source(ctx, b); err != nil {
					return err
				}
			}
		}
		raw = appendField(appendField(raw, []byte(b.Id)), data)
	}
	e.pack.bytes = int64(len(raw))
	if err := w.store.Put(ctx, e.pack.key(), bytes.NewReader(raw), e.pack.bytes); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.modified = true
	w.packs[e.pack.table] = append(w.packs[e.pack.table], e.pack)
	return nil
}

// Modified reports whether the Writer has written or deleted a pack.
func (w *Writer) Modified() bool { return w.modified }

// Unused returns the number of stored pack objects that the last Upload made obsolete and that
// DeleteUnused can delete. It returns 0 if that Upload failed.
func (w *Writer) Unused() int { return len(w.unused) }

// DeleteUnused deletes up to limit unused packs. The caller must first archive the state that it
// passed to Upload, because an earlier state may still refer to them.
func (w *Writer) DeleteUnused(ctx context.Context, limit int) error {
	var doomed []pack
	for p := range w.unused {
		if len(doomed) < limit {
			doomed = append(doomed, p)
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxRequests)
	for _, p := range doomed {
		g.Go(func() error {
			if err := w.store.Delete(ctx, p.key()); err != nil {
				return err
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			w.modified = true
			delete(w.unused, p)
			w.packs[p.table] = slices.DeleteFunc(w.packs[p.table], func(other pack) bool { return other == p })
			if len(w.packs[p.table]) == 0 {
				delete(w.packs, p.table)
			}
			return nil
		})
	}
	return g.Wait()
}
