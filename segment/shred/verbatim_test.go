package shred_test

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// TestVerbatimColumn checks that a json column keeps its text, that its sub-columns hold the last of
// duplicate keys, and that the file does not depend on the source of the rows.
func TestVerbatimColumn(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	docs := randomDocs(rng, 300)
	for i, doc := range docs {
		if members, ok := strings.CutPrefix(doc, `{"`); ok {
			docs[i] = ` { "\u0061":{"b":1e2} ,"a" :[ -0],` + "\n\"" + members
		}
	}
	cfg, batch, fs := config(), batchOf(docs), vfs.NewMem()
	cfg.Table = &schema.Table{Config: table.Config, Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSON}}}}
	batch.Cols[0].Type = schema.JSON
	consuming := must(mutable.New(mutable.Config{Table: cfg.Table}))
	check(consuming.Append(batch))
	check(consuming.Commit(mutable.Commit{}))
	must(build.FromBatches(t.Context(), fs, "loaded", []*column.Batch{batch}, cfg))
	must(build.Segment(t.Context(), fs, "sealed", consuming.Snapshot(), cfg))
	file := must(vfs.ReadFile(fs, "loaded"))
	if !bytes.Equal(file, must(vfs.ReadFile(fs, "sealed"))) {
		t.Error("the files differ")
	}
	for _, seg := range []segment.Segment{consuming.Snapshot(), open(t, fs, "sealed"), remote(t, file)} {
		checkReader(t, must(seg.Column(1)), docs)
		for _, keys := range [][]string{{"a"}, {"a", "b"}, {"b"}, {"absent"}, {randomKey(rng), randomKey(rng)}} {
			checkPath(t, seg, keys, valuesAt(docs, keys))
		}
	}
}
