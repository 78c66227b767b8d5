package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/remotebuild"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

var jobTable = &pb.Table{
	Id: 1, Name: "t", Type: "OFFLINE", SchemaVersion: 1,
	Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"lo_orderkey","dataType":"LONG"}]}`),
	ConfigJson: []byte(`{"tableName":"t","tableType":"OFFLINE"}`),
}

func TestJobsChargeMemory(t *testing.T) {
	inputs := mustFind(t, ssbFile(t, 1000))
	f := func(name string, size int64, want error) {
		t.Helper()
		pool := resource.NewPool(size)
		env := remotebuild.Env{Dir: t.TempDir(), Emit: func(context.Context, string, string, uint32) error { return nil }}
		_, err := NewJobRunner(pool).Run(t.Context(), jobTable, remotebuild.Job{Inputs: inputs, Name: name}, env)
		if !errors.Is(err, want) || pool.Used() != 0 {
			t.Errorf("got %v, want %v; %d bytes remain reserved", err, want, pool.Used())
		}
	}
	f("", 1<<20, nil)
	f("", 1000, api.ErrUnavailable)
	f("named", 1<<20, nil)
	f("named", 1000, api.ErrUnavailable)
}

// The prediction of a text index misses what follows the sampled rows.
func TestJobsChargeIndexes(t *testing.T) {
	table := &pb.Table{
		Id: 1, Name: "t", Type: "OFFLINE", SchemaVersion: 1,
		Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"s","dataType":"STRING"}]}`),
		ConfigJson: []byte(`{"tableName":"t","tableType":"OFFLINE","fieldConfigList":[{"name":"s","indexTypes":["TEXT"]}]}`),
	}
	rows := []byte(`{"s":"` + strings.Repeat(" ", 300_000) + `"}` + "\n" + `{"s":"`)
	for i := range 100_000 {
		rows = fmt.Appendf(rows, "%x ", i)
	}
	path := filepath.Join(t.TempDir(), "rows.json")
	if err := os.WriteFile(path, append(rows, `"}`...), 0o600); err != nil {
		t.Fatal(err)
	}
	for size, want := range map[int64]error{12 << 20: api.ErrUnavailable, 64 << 20: nil} {
		pool := resource.NewPool(size)
		env := remotebuild.Env{Dir: t.TempDir(), Emit: func(context.Context, string, string, uint32) error { return nil }}
		_, err := NewJobRunner(pool).Run(t.Context(), table, remotebuild.Job{Inputs: mustFind(t, path), Name: "named"}, env)
		if !errors.Is(err, want) || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %v, want %v; %d bytes remain reserved", size, err, want, pool.Used())
		}
	}
}

// A job keeps the files of a segment open together, so it must charge their footers.
func TestJobsChargeFooters(t *testing.T) {
	const files, minFooterBytes = 100, 4 << 10
	peak := 0
	opt := Options{Table: ssbTable(), Dir: t.TempDir(), Workers: 1, reserve: func(bytes int64) error {
		peak = max(peak, int(bytes))
		return nil
	}}
	opt.grow = opt.reserve
	inputs := slices.Repeat(mustFind(t, ssbFile(t, 1)), files)
	for _, opt.buildMemory = range []int64{0, files * minFooterBytes} {
		got, emit := collect()
		peak = 0
		_, err := Build(t.Context(), opt, inputs, emit)
		if opensAll := peak > files*minFooterBytes; err != nil || rowsOf(got) != files || opensAll != (opt.buildMemory == 0) {
			t.Errorf("a share of %d bytes: got %d rows, %v, and reserved %d bytes", opt.buildMemory, rowsOf(got), err, peak)
		}
	}
}

// The rows fit in one segment, but building it would exceed the pool.
func TestJobsEndSegmentsAtTheirMemoryShare(t *testing.T) {
	const rows = 200_000
	var built uint32
	env := remotebuild.Env{Dir: t.TempDir(), Emit: func(_ context.Context, _, path string, _ uint32) error {
		seg, err := immutable.Open(vfs.OS, path, immutable.Options{})
		if err == nil {
			built += seg.NumDocs()
			seg.Release()
		}
		return err
	}}
	res, err := NewJobRunner(resource.NewPool(12<<20)).Run(t.Context(), jobTable, remotebuild.Job{Inputs: mustFind(t, ssbFile(t, rows))}, env)
	if err != nil || len(res.Segments) < 2 || built != rows {
		t.Errorf("built %d rows in the segments %v: %v", built, res.Segments, err)
	}
}

func TestJobsWaitForSlots(t *testing.T) {
	inputs := mustFind(t, ssbFile(t, 1000))
	for name, slots := range map[string]int{"": maxUnnamedJobs, "named": 1} {
		synctest.Test(t, func(t *testing.T) {
			r, running, done := NewJobRunner(nil), make(chan bool, 10), make(chan error, 10)
			start := func() context.CancelFunc {
				ctx, cancel := context.WithCancel(t.Context())
				env := remotebuild.Env{Dir: t.TempDir(), Emit: func(context.Context, string, string, uint32) error {
					running <- true
					<-ctx.Done()
					return nil
				}}
				go func() {
					_, err := r.Run(ctx, jobTable, remotebuild.Job{Inputs: inputs, Name: name}, env)
					done <- err
				}()
				synctest.Wait()
				return cancel
			}
			var cancels []context.CancelFunc
			for range slots + 2 {
				cancels = append(cancels, start())
			}
			cancels[slots]() // cancel a job that is still queued
			if err := <-done; !errors.Is(err, context.Canceled) || len(running) != slots {
				t.Errorf("got %v with %d running jobs, want a cancellation with %d", err, len(running), slots)
			}
			cancels[0]()
			if synctest.Wait(); len(running) != slots+1 {
				t.Error("a queued job did not take the free slot")
			}
			for _, cancel := range cancels {
				cancel()
			}
			synctest.Wait()
		})
	}
}
