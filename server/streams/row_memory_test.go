package streams_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/transform"
)

// newEnv returns an environment with pools of the given sizes for rows and for kept buffers.
func newEnv(rows, buffers int64) *instance.Env {
	return &instance.Env{StreamRows: resource.NewDecodePool(rows), StreamBuffers: resource.NewDecodePool(buffers)}
}

// partition reads a table with one array of numerics.
type partition struct {
	*streams.Reader
	dec ingest.Decoder
	out ingest.Decoded
}

func newPartition(t *testing.T, env *instance.Env, cfg streams.Config) *partition {
	t.Helper()
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.Numeric.AsList()}}}}
	def.Config = &schema.TableConfig{Stream: &schema.StreamConfig{Decoder: "json"}}
	dec, err := transform.NewDecoder(def.Config, def.Schema, decode.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &partition{Reader: streams.NewTable(t.Context(), env, def, cfg).NewStream("stream", nil).NewReader(0), dec: dec}
}

// decode decodes a record of a backlog, whose array takes 24 bytes for each of its elements. It then calls use.
func (p *partition) decode(t *testing.T, elements int, use func()) {
	t.Helper()
	b := &ingest.RawBatch{Records: []ingest.Record{{Value: []byte(`{"a":[` + strings.Repeat("1,", elements-1) + `1]}`)}}, Lag: 1 << 30, LagMillis: 1 << 30}
	defer p.ReleaseRows()
	if err := p.WithCPUSlot(b, func() error { _, err := p.Decode(t.Context(), p.dec, b, &p.out, nil); return err }); err != nil {
		t.Error(err)
	} else if p.out.Rows.N != 1 || p.out.Rows.Cols[0].Elems.N != elements {
		t.Errorf("got %d rows and the rejections %v", p.out.Rows.N, p.out.Rejected)
	}
	use()
}

// Each record fits in the pool until it expands.
func TestLargeBatchesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, cfg := newEnv(1<<20, 1<<20), streams.Config{Scheduler: resource.NewCPUScheduler(1)}
		var wg sync.WaitGroup
		var holders atomic.Int32
		for range 8 {
			p := newPartition(t, env, cfg)
			wg.Go(func() {
				p.decode(t, 50_000, func() {
					if n := holders.Add(1); n > 1 {
						t.Errorf("%d partitions hold rows that exceed the pool", n)
					}
					time.Sleep(time.Second)
					holders.Add(-1)
				})
			})
		}
		start := time.Now()
		synctest.Wait()
		newPartition(t, env, cfg).decode(t, 100, func() {})
		if waited := time.Since(start); waited >= time.Second {
			t.Errorf("a small batch has waited %v for memory or for the CPU slot", waited)
		}
		if wg.Wait(); time.Since(start) > 9*time.Second {
			t.Errorf("the partitions took %v", time.Since(start))
		}
	})
}

func TestKeptBuffersAreLimited(t *testing.T) {
	env := newEnv(1<<30, 2<<20)
	first, second := newPartition(t, env, streams.Config{}), newPartition(t, env, streams.Config{})
	keeps := func(p *partition) bool {
		p.decode(t, 50_000, func() {})
		return p.out.Rows.Cols != nil
	}
	if !keeps(first) || keeps(second) {
		t.Error("exactly the first decoder must keep its buffers")
	}
	if first.Close(); first.out.Rows.Cols != nil || !keeps(second) {
		t.Error("the closed reader has not given up its buffers")
	}
}
