// Package testengine provides a session engine over in-memory tables for tests. It uses the real
// catalog, planner and operators. Plan leaves (the table scans that servers normally execute) run
// in the test process, without a controller or a network.
package testengine

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// Database is the name of the database.
const Database = "alluvium"

// Stuck is a table whose scans block until the statement is canceled.
const Stuck = "stuck"

// Cluster is a set of tables. It is safe for concurrent use.
type Cluster struct {
	exec *exec.Engine

	mu         sync.Mutex // guards the fields below
	version    uint64
	tables     []*schema.Table
	segs       map[uint32]*mutable.Segment
	sealed     map[uint32][]segment.Segment
	missing    []string
	boundaries map[string]int64 // time boundaries of hybrid tables
	stopped    atomic.Pointer[string]
	// If smallMessages is set, joins that are pushed down to servers fail with
	// plan.ErrSideTooLarge.
	smallMessages atomic.Bool
	servers       int // number of simulated servers (see Spread); 0 disables exchanges
	spill         *resource.Spill
	exchanged     atomic.Int64
	shortages     shortages
}

var _ catalog.Source = (*Cluster)(nil)

// Missing implements catalog.Source. It returns nil, because no table of a test cluster belongs to
// another tenant.
func (c *Cluster) Missing(context.Context, string) error { return nil }

// New returns a cluster with the tables events (Events), numbers (n from 0 to
// 9,999) and stuck.
func New(tb testing.TB) *Cluster {
	tb.Helper()
	c := &Cluster{
		exec:    exec.New(exec.Config{Workers: -1, ResultCacheTime: -1}),
		version: 1,
		segs:    map[uint32]*mutable.Segment{},
		sealed:  map[uint32][]segment.Segment{},
	}
	c.Put(tb, "events", Events(), EventRows()...)
	numbers := make([][]string, 10_000)
	for i := range numbers {
		numbers[i] = []string{fmt.Sprint(i)}
	}
	c.Put(tb, "numbers", []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}}, numbers...)
	c.Put(tb, Stuck, []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}}, []string{"1"})
	return c
}

// Null stands for NULL in the rows given to Put.
const Null = "\x00"

// Put creates or replaces a table, with rows in PostgreSQL's text format.
func (c *Cluster) Put(tb testing.TB, name string, fields []schema.Field, rows ...[]string) {
	tb.Helper()
	c.PutParts(tb, name, schema.TableConfig{}, fields, rows)
}

// PutParts is like Put, but takes a table config and the rows of several segments. The last segment
// is consuming, and the others are sealed.
func (c *Cluster) PutParts(tb testing.TB, name string, cfg schema.TableConfig, fields []schema.Field, parts ...[][]string) {
	tb.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tables = slices.DeleteFunc(slices.Clone(c.tables), func(x *schema.Table) bool { return x.Name == name })
	c.put(tb, name, schema.Realtime, cfg, fields, parts...)
}

// MarkOffline makes all tables OFFLINE tables, for which the planner has additional rules. It must
// be called before Engine.
func (c *Cluster) MarkOffline() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.tables {
		t.Type = schema.Offline
	}
}

// PutHybrid is like PutParts, but creates a hybrid table with the given time boundary.
func (c *Cluster) PutHybrid(tb testing.TB, name string, cfg schema.TableConfig, fields []schema.Field, at int64, offline, realtime [][][]string) {
	tb.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tables = slices.DeleteFunc(slices.Clone(c.tables), func(x *schema.Table) bool { return x.Name == name })
	c.put(tb, name, schema.Offline, cfg, fields, offline...)
	c.put(tb, name, schema.Realtime, cfg, fields, realtime...)
	if c.boundaries == nil {
		c.boundaries = map[string]int64{}
	}
	c.boundaries[name] = at
}

// put adds a table with one segment per element of parts. The caller must hold c.mu.
func (c *Cluster) put(tb testing.TB, name string, typ schema.TableType, cfg schema.TableConfig, fields []schema.Field, parts ...[][]string) {
	tb.Helper()
	c.version++
	t := &schema.Table{
		ID: uint32(c.version), Version: uint32(c.version), Name: name, Type: typ, Config: &cfg,
		Schema: &schema.Schema{Name: name, Fields: fields},
	}
	var seg *mutable.Segment
	for i, rows := range parts {
		var err error
		seg, err = mutable.New(mutable.Config{Name: fmt.Sprintf("%s__0__%d", name, i), Table: t})
		if err == nil {
			err = fill(seg, fields, rows)
		}
		if err != nil {
			tb.Fatal(err)
		}
		if i < len(parts)-1 {
			c.sealed[t.ID] = append(c.sealed[t.ID], seal(tb, t, seg))
		}
	}
	c.tables = append(c.tables, t)
	c.segs[t.ID] = seg
}

// MergeSealed merges the latest table's sealed segments into one, as a merge task does.
func (c *Cluster) MergeSealed(t *testing.T, name string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	def := c.tables[len(c.tables)-1]
	if def.Name != name {
		t.Fatalf("the latest table is %s", def.Name)
	}
	var pieces []build.MergeInput
	for _, seg := range c.sealed[def.ID] {
		pieces = append(pieces, build.MergeInput{Segment: seg})
	}
	fsys := vfs.NewMem()
	cfg := build.Config{Table: def, Meta: &segment.Metadata{Name: "merged", Table: name, TableID: def.ID}, StarTrees: startree.Compiler{}}
	if _, err := build.Merge(context.Background(), fsys, "merged", pieces, cfg); err != nil {
		t.Fatal(err)
	}
	merged, err := immutable.Open(fsys, "merged", immutable.Options{VerifyAll: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(merged.Release)
	c.sealed[def.ID] = []segment.Segment{merged}
}

// seal builds an immutable segment from the rows of seg. The result is released at the end of the
// test.
func seal(tb testing.TB, t *schema.Table, seg *mutable.Segment) segment.Segment {
	tb.Helper()
	view, fsys := seg.Snapshot(), vfs.NewMem()
	defer view.Release()
	name := view.Metadata().Name
	if _, err := build.Segment(context.Background(), fsys, name, view, build.Config{Table: t, StarTrees: startree.Compiler{}}); err != nil {
		tb.Fatal(err)
	}
	sealed, err := immutable.Open(fsys, name, immutable.Options{VerifyAll: true})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(sealed.Release)
	return sealed
}

func fill(seg *mutable.Segment, fields []schema.Field, rows [][]string) error {
	b := &column.Batch{N: len(rows)}
	for k, f := range fields {
		v := column.New(f.Type, len(rows))
		for _, row := range rows {
			if row[k] == Null {
				v.AppendNull()
				continue
			}
			x, err := textio.ParseText(&fn.Context{Context: context.Background()}, []byte(row[k]), f.Type)
			if err != nil {
				return fmt.Errorf("column %s: %w", f.Name, err)
			}
			v.Append(x)
		}
		b.Cols = append(b.Cols, v)
	}
	if err := seg.Append(b); err != nil {
		return err
	}
	return seg.Commit(mutable.Commit{})
}

// MarkSegmentsUnavailable makes later queries treat segments as unavailable, which causes an error or a partial
// result.
func (c *Cluster) MarkSegmentsUnavailable(segments ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.missing = segments
}

// Stop makes later queries report that ingestion has stopped.
func (c *Cluster) Stop(why string) { c.stopped.Store(&why) }

// Engine returns an engine over the cluster. It sets Catalog and NewRunner, and fills in Statistics
// and Logger if they are nil.
func (c *Cluster) Engine(cfg session.Config) *session.Engine {
	cfg.Catalog, cfg.NewRunner = catalog.New(c), c.newRunner
	if cfg.Statistics == nil {
		cfg.Statistics = c.statistics
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	return session.New(cfg)
}

func (c *Cluster) snapshot(id uint32) ([]segment.Segment, []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append(slices.Clone(c.sealed[id]), c.segs[id].Snapshot()), c.missing
}
