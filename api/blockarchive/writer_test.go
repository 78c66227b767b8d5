package blockarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// fixture is a table whose blocks have ten rows each and their ID as data.
type fixture struct {
	t        *testing.T
	store    objstore.Store
	requests atomic.Int32
	w        *Writer
	blocks   []*pb.WriteBlock
	written  uint64
	offline  bool // makes reads from the block Source fail
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	store, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t}
	f.store = objstore.WithHooks(store, objstore.Hooks{After: func(objstore.Call) { f.requests.Add(1) }})
	f.open("c1")
	return f
}

func (f *fixture) open(cluster string, predecessors ...string) {
	f.t.Helper()
	var err error
	if f.w, err = OpenWriter(f.t.Context(), f.store, cluster, predecessors); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) commit(ids ...string) {
	for _, id := range ids {
		f.blocks = append(f.blocks, &pb.WriteBlock{
			Id: id, TableId: 1, FirstSeq: f.written, Rows: 10, Bytes: uint64(len(id)), Crc: crc32c.Sum([]byte(id)),
		})
		f.written += 10
	}
}

func (f *fixture) upload() error {
	return f.w.Upload(f.t.Context(), slices.Values([][]*pb.WriteBlock{f.blocks}), func(_ context.Context, b *pb.WriteBlock) ([]byte, error) {
		if f.offline {
			return nil, errors.New("source is offline")
		}
		return []byte(b.Id), nil
	})
}

// sync uploads the blocks and deletes the unused packs. It returns the number of requests.
func (f *fixture) sync() int {
	f.t.Helper()
	f.requests.Store(0)
	if err := f.upload(); err != nil {
		f.t.Fatal(err)
	}
	if err := f.w.DeleteUnused(f.t.Context(), f.w.Unused()); err != nil {
		f.t.Fatal(err)
	}
	return int(f.requests.Load())
}

// check verifies the blocks in each pack of a cluster, and that a Reader finds all committed blocks.
func (f *fixture) check(cluster, want string) {
	f.t.Helper()
	r, err := OpenReader(f.t.Context(), f.store, cluster, nil, 1)
	if err != nil {
		f.t.Fatal(err)
	}
	var got [][]string
	for _, p := range r.packs {
		if err := r.load(f.t.Context(), p); err != nil {
			f.t.Fatal(err)
		}
		var ids []string
		for id := range r.cached {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		got = append(got, ids)
	}
	if fmt.Sprint(got) != want {
		f.t.Errorf("got packs %v, want %s", got, want)
	}
	for _, b := range f.blocks {
		if data, err := r.Read(f.t.Context(), b); err != nil || string(data) != b.Id {
			f.t.Errorf("block %s: got %q, %v", b.Id, data, err)
		}
	}
}

func TestUploadBatchesNewBlocks(t *testing.T) {
	f := newFixture(t)
	f.commit("a", "b", "c")
	if n := f.sync(); n != 1 {
		t.Errorf("three new blocks took %d requests, want 1", n)
	}
	if n := f.sync(); n != 0 {
		t.Errorf("no new blocks took %d requests", n)
	}
	f.open("c1") // simulate a leader change
	f.commit("d")
	if n := f.sync(); n != 1 {
		t.Errorf("a new writer took %d requests for one block, want 1", n)
	}
	f.check("c1", "[[a b c] [d]]")
}

// Once a block has been removed from the cluster state, no archived pack may contain it. Otherwise
// erased rows would survive in the deep store.
func TestReleasedBlocksAreDeleted(t *testing.T) {
	f := newFixture(t)
	f.commit("a", "b", "c", "d", "e")
	f.sync()
	f.offline = true
	f.blocks = slices.Delete(f.blocks, 2, 3)
	f.sync()
	f.check("c1", "[[a b] [d e]]")
	f.blocks = f.blocks[1:3]
	f.sync()
	f.check("c1", "[[b] [d]]")
	f.blocks = nil
	f.sync()
	f.check("c1", "[]")
}

func TestFailedUploadDeletesNothing(t *testing.T) {
	f := newFixture(t)
	f.commit("a")
	f.sync()
	f.blocks, f.offline = nil, true
	f.commit("b")
	if err := f.upload(); err == nil || f.w.Unused() != 0 {
		t.Errorf("got %v and %d unused packs, want an error and none", err, f.w.Unused())
	}
}

func TestReusedRowNumbers(t *testing.T) {
	f := newFixture(t)
	f.commit("lost")
	f.sync()
	f.blocks, f.written = nil, 0
	f.commit("new")
	f.sync()
	f.check("c1", "[[new]]")
}

func TestPredecessorIsCopiedAndKept(t *testing.T) {
	f := newFixture(t)
	f.commit("a", "b")
	f.sync()
	f.offline = true
	f.open("c2", "c1")
	f.sync()
	f.check("c2", "[[a b]]")
	f.blocks = nil
	f.sync()
	f.check("c2", "[]")
	f.check("c1", "[[a b]]")
}

type encrypter struct {
	objstore.Store
	key string
}

func (e *encrypter) ClusterKey() string { return e.key }

func TestKeyRotationRewritesPacks(t *testing.T) {
	f := newFixture(t)
	f.commit("a")
	f.sync()
	f.store = &encrypter{f.store, "new"}
	f.open("c1")
	if err := f.upload(); err != nil || !f.w.Modified() || f.w.Unused() != 1 {
		t.Errorf("got %v, modified %t, %d unused packs; want the pack to be replaced", err, f.w.Modified(), f.w.Unused())
	}
}

func TestSmallPacksAreMerged(t *testing.T) {
	f := newFixture(t)
	var ids []string
	for i := range mergeFanIn {
		ids = append(ids, fmt.Sprintf("b%02d", i))
		f.commit(ids[i])
		f.sync()
	}
	f.commit("last")
	f.sync()
	f.check("c1", fmt.Sprint([][]string{ids, {"last"}}))
}

func TestDamagedPack(t *testing.T) {
	f := newFixture(t)
	f.commit("a")
	f.sync()
	for _, damaged := range []string{"", "\x01a\x01x", "\x01a\xff\xff\xff\xff\x0f"} {
		if err := f.store.Put(t.Context(), f.w.packs[1][0].key(), bytes.NewReader([]byte(damaged)), int64(len(damaged))); err != nil {
			t.Fatal(err)
		}
		r := &Reader{store: f.store, packs: f.w.packs[1]}
		if _, err := r.Read(t.Context(), f.blocks[0]); !errors.Is(err, ErrNotArchived) {
			t.Errorf("pack %q: got %v, want ErrNotArchived", damaged, err)
		}
	}
}

func TestMergingKeepsUpWithBuckets(t *testing.T) {
	w := newFixture(t).w
	var extents []extent
	for b := range schema.Bucket(schema.MaxBuckets) {
		for i := range uint64(mergeFanIn + 1) {
			e := w.newExtent([]*pb.WriteBlock{{TableId: 1, FirstSeq: b.FirstSeq() + i, Rows: 1}})
			e.stored = i < mergeFanIn
			extents = append(extents, e)
		}
	}
	merged := w.mergeSmallRuns(extents)
	if before := schema.MaxBuckets * mergeFanIn; len(merged) > before {
		t.Errorf("the number of packs grew from %d to %d", before, len(merged))
	}
	for _, e := range merged {
		if schema.BucketOfSeq(e.pack.from) != schema.BucketOfSeq(e.pack.to) {
			t.Errorf("pack %s spans buckets", e.pack.key())
		}
	}
}
