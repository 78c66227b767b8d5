package verify

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// TestQueriedPaths verifies a segment whose choice of sub-columns does not follow from its rows. More
// paths are equally frequent than there are slots, and a query of an absent path has broken the tie.
func TestQueriedPaths(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE w (id int PRIMARY KEY, doc jsonb, raw json) WITH SYSTEM VERSIONING
		PUT INTO w SELECT i, jsonb_object_agg('k' || k, k), jsonb_object_agg('k' || k, k)::json FROM generate_series(1, 40) i, generate_series(100, 399) k GROUP BY i
		SELECT count(doc->>'k398'), count(doc->'k399'->>'absent'), count(raw->'k399'->>'absent') FROM w => 40 0 0`)
	// Only a server knows the queried paths, whereas c.seal lets the controller end the segment.
	c.post("/tables/w/forceCommit", "")
	c.await("SELECT count(*) FROM system.segments WHERE base_table_name = 'w' AND state = 'DURABLE'", "1")
	authentic := newForger(t, c.stop(), c.deep)
	if r, err := authentic.verify(); err != nil || len(r.Warnings) > 0 {
		t.Fatalf("authentic store: %+v, %v", r, err)
	}

	// None of these forgeries changes a document, so the digests still match.
	const doc, raw = 2, 3 // column IDs
	lastPath := func(d *format.Footer, id uint32) *shred.Path {
		paths := d.Meta.Column(id).JSON.(*shred.Directory).Paths
		p := &paths[len(paths)-1]
		if p.Key() != "k399" || p.Queried {
			t.Fatalf("the query did not break the tie: the last path is %+v", p)
		}
		return p
	}
	for name, edit := range map[string]func(d *format.Footer){
		"count": func(d *format.Footer) { lastPath(d, doc).Counts[segment.JSONInt]-- },
		"key":   func(d *format.Footer) { lastPath(d, raw).Keys[0] = "k397" },
		"value": func(d *format.Footer) {
			id := lastPath(d, raw).Columns[segment.JSONInt]
			sub := d.Columns[slices.IndexFunc(d.Columns, func(c format.Column) bool { return c.Meta.ID == id })]
			sub.Const.I, sub.Meta.Min.I, sub.Meta.Max.I = 7, 7, 7
		},
	} {
		f := authentic.attempt()
		undo := f.editSegment(f.sealedSegments()[0], func(_, _ []byte, d *format.Footer) { edit(d) })
		if _, err := f.verify(); !errors.As(err, new(*ForgeryError)) {
			t.Errorf("false %s: got %v", name, err)
		}
		undo()
	}
}

// TestReusedColumnName moves an index to another column that takes over the name of the first, which
// leaves the hash of the index options unchanged.
func TestReusedColumnName(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE r (id int PRIMARY KEY, a int, b int) WITH SYSTEM VERSIONING
		CREATE INDEX ON r USING inverted (a)
		PUT INTO r SELECT i, i % 3, i % 5 FROM generate_series(1, 40) i`)
	c.seal("r")
	c.run(`
		ALTER TABLE r DROP COLUMN a
		ALTER TABLE r RENAME COLUMN b TO a
		CREATE INDEX ON r USING inverted (a)`)
	if _, err := Run(t.Context(), c.stop()); !errors.Is(err, errOtherIndexes) {
		t.Errorf("got %v, want %v", err, errOtherIndexes)
	}
}
