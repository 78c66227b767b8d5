package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// CacheBytes is the full capacity of each of the three parts of a Cache.
	CacheBytes = 32 << 20
	// The approximate sizes of a decoded record and of a Summary, without their strings.
	recordBytes, summaryBytes = 600, 80
)

// Cache caches the records of archived commits, which are immutable. The zero value is ready to use
// and safe for concurrent use.
type Cache struct {
	packed    runCache[[]byte]
	records   runCache[[]*pb.Commit]
	summaries runCache[*runSummary]

	users, loading resource.KeyedSlots // see awaitTurn
}

// awaitTurn lets one caller at a time load an archive, which can take a thirtieth of the memory. Users take turns if ctx
// is a statement's fn.Context. The caller must call done unless there is an error.
func (c *Cache) awaitTurn(ctx context.Context) (done func(), err error) {
	user := ""
	if statement, ok := ctx.(interface{ Account() *resource.Account }); ok {
		user = statement.Account().User()
	}
	const allSlots = math.MaxInt
	leave, err := c.users.Acquire(ctx, user, allSlots)
	if err != nil {
		return nil, err
	}
	finish, err := c.loading.Acquire(ctx, "", allSlots)
	if err != nil {
		leave()
		return nil, err
	}
	return func() { finish(); leave() }, nil
}

// SetCapacity changes the capacity of each part of the cache from CacheBytes to another positive number of bytes.
func (c *Cache) SetCapacity(bytes int64) {
	c.packed.setCapacity(int(bytes))
	c.records.setCapacity(int(bytes))
	c.summaries.setCapacity(int(bytes))
}

// runCache is a FIFO cache with one value per archive of commits (pb.CommitRun), keyed by the
// archive's hash.
type runCache[V any] struct {
	mu       sync.Mutex
	values   map[string]V
	queue    []cacheEntry
	bytes    int
	capacity int // 0 means CacheBytes
}

type cacheEntry struct {
	key   string
	bytes int
}

func (c *runCache[V]) get(r *pb.CommitRun) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.values[string(r.Hash)]
	return v, ok
}

func (c *runCache[V]) put(r *pb.CommitRun, v V, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := string(r.Hash)
	if _, ok := c.values[key]; ok {
		return
	}
	if c.values == nil {
		c.values = map[string]V{}
	}
	c.values[key], c.queue, c.bytes = v, append(c.queue, cacheEntry{key, bytes}), c.bytes+bytes
	c.shrink()
}

func (c *runCache[V]) setCapacity(bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.capacity = bytes
	c.shrink()
}

// shrink evicts the oldest values until the rest fit, but always keeps the newest one. The caller holds mu.
func (c *runCache[V]) shrink() {
	for c.bytes > cmp.Or(c.capacity, CacheBytes) && len(c.queue) > 1 {
		delete(c.values, c.queue[0].key)
		c.queue, c.bytes = c.queue[1:], c.bytes-c.queue[0].bytes
	}
}

// records returns the commits in an archive, fetching them from the controllers on a cache miss.
func (l Log) records(ctx context.Context, r *pb.CommitRun) ([]*pb.Commit, error) {
	if list, ok := l.Cache.records.get(r); ok {
		return list, nil
	}
	done, err := l.Cache.awaitTurn(ctx)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	defer done()
	if list, ok := l.Cache.records.get(r); ok {
		return list, nil
	}
	data, err := l.fetch(ctx, r)
	if err != nil {
		return nil, err
	}
	list, err := clusterstate.UnpackCommits(r, data)
	if errors.Is(err, clusterstate.ErrCommitRecords) {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	} else if err != nil {
		return nil, err
	}
	bytes := 0
	for _, c := range list {
		bytes += recordBytes*max(len(c.Tables), 1) + len(c.Message) + len(c.Token)
	}
	l.Cache.packed.put(r, data, len(data))
	l.Cache.records.put(r, list, bytes)
	return list, nil
}

// fetch returns the compressed records of an archive, without verifying them.
func (l Log) fetch(ctx context.Context, r *pb.CommitRun) ([]byte, error) {
	if data, ok := l.Cache.packed.get(r); ok {
		return data, nil
	}
	res, err := l.Controller.ReadCommits(ctx, &pb.CommitRecordsRequest{ProtocolVersion: api.ProtocolVersion, First: r.First})
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, sqlerr.New(sqlerr.IOError, "could not read the records of commits %d to %d: %w", r.First, r.Last, err)
	}
	return res.Data, nil
}

// runSummary holds the Summary (author, message and tables) of each commit in an archive
// (pb.CommitRun), dictionary-encoded. All commits that ingest from one stream have the same
// Summary, so millions of commits fit in the cache.
type runSummary struct {
	codes    []uint32
	distinct []Summary
	removals []*pb.Commit
}

func (l Log) summarize(ctx context.Context, r *pb.CommitRun) (*runSummary, error) {
	if s, ok := l.Cache.summaries.get(r); ok {
		return s, nil
	}
	list, err := l.records(ctx, r)
	if err != nil {
		return nil, err
	}
	s, codes, bytes := &runSummary{codes: make([]uint32, len(list))}, map[[3]string]uint32{}, 4*len(list)
	for i, c := range list {
		x := Summarize(c)
		key := [3]string{x.Author, x.Message, fmt.Sprint(x.Tables)}
		if _, ok := codes[key]; !ok {
			codes[key], s.distinct = uint32(len(s.distinct)), append(s.distinct, x)
			bytes += summaryBytes + len(x.Author) + len(x.Message)
		}
		if s.codes[i] = codes[key]; removesRows(c) {
			s.removals, bytes = append(s.removals, c), bytes+recordBytes*len(c.Tables)
		}
	}
	l.Cache.summaries.put(r, s, bytes)
	return s, nil
}

func removesRows(c *pb.Commit) bool {
	return slices.ContainsFunc(c.Tables, func(t *pb.TableCommit) bool { return t.Rollback > 0 || t.Removal != nil })
}
