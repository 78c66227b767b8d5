package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// CacheBytes is the full capacity of each of the three parts of a Cache.
	CacheBytes = 32 << 20
	// The approximate sizes of a decoded record and of a Summary, without their strings.
	recordBytes, summaryBytes = 600, 80
)

// Cache caches the records of archived commits, which are immutable. It is safe for concurrent use.
type Cache struct {
	// The key is the hash of an archive (pb.CommitRun).
	packed    *lru.Cache[string, []byte]
	records   *lru.Cache[string, []*pb.Commit]
	summaries *lru.Cache[string, *runSummary]

	users, loading resource.KeyedSlots // see awaitTurn
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	return &Cache{
		packed:    lru.New[string, []byte](math.MaxInt, CacheBytes),
		records:   lru.New[string, []*pb.Commit](math.MaxInt, CacheBytes),
		summaries: lru.New[string, *runSummary](math.MaxInt, CacheBytes),
		users:     resource.KeyedSlots{PerKey: 1},
		loading:   resource.KeyedSlots{PerKey: 1},
	}
}

// awaitTurn lets one caller at a time load an archive, which can take a thirtieth of the memory. Users take turns if ctx
// is a statement's fn.Context. The caller must call done unless there is an error.
func (c *Cache) awaitTurn(ctx context.Context) (done func(), err error) {
	user := ""
	if statement, ok := ctx.(interface{ Account() *resource.Account }); ok {
		user = statement.Account().User()
	}
	leave, err := c.users.Acquire(ctx, user, 1)
	if err != nil {
		return nil, err
	}
	finish, err := c.loading.Acquire(ctx, "", 1)
	if err != nil {
		leave()
		return nil, err
	}
	return func() { finish(); leave() }, nil
}

// SetCapacity changes the capacity of each part of the cache from CacheBytes to another positive number of bytes.
func (c *Cache) SetCapacity(bytes int64) {
	c.packed.SetMaxBytes(bytes)
	c.records.SetMaxBytes(bytes)
	c.summaries.SetMaxBytes(bytes)
}

// records returns the commits in an archive, fetching them from the controllers on a cache miss.
func (l Log) records(ctx context.Context, r *pb.CommitRun) ([]*pb.Commit, error) {
	if list := l.Cache.records.Get(string(r.Hash)); list != nil {
		return list, nil
	}
	done, err := l.Cache.awaitTurn(ctx)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	defer done()
	if list := l.Cache.records.Get(string(r.Hash)); list != nil {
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
	l.Cache.packed.Put(string(r.Hash), data, int64(len(data)))
	l.Cache.records.Put(string(r.Hash), list, int64(bytes))
	return list, nil
}

// fetch returns the compressed records of an archive, without verifying them.
func (l Log) fetch(ctx context.Context, r *pb.CommitRun) ([]byte, error) {
	if data := l.Cache.packed.Get(string(r.Hash)); data != nil {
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
	if s := l.Cache.summaries.Get(string(r.Hash)); s != nil {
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
	l.Cache.summaries.Put(string(r.Hash), s, int64(bytes))
	return s, nil
}

func removesRows(c *pb.Commit) bool {
	return slices.ContainsFunc(c.Tables, func(t *pb.TableCommit) bool { return t.Rollback > 0 || t.Removal != nil })
}
