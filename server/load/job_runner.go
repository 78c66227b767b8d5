package load

import (
	"context"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/remotebuild"
)

// JobRunner builds segments for controllers, with one worker per job. The zero value is usable and
// safe for concurrent use.
type JobRunner struct {
	// named serializes builds of explicitly named segments, which cannot be split and may need much
	// memory.
	named sync.Mutex
}

// Run is a remotebuild.BuildFunc.
func (r *JobRunner) Run(ctx context.Context, table *pb.Table, job remotebuild.Job, env remotebuild.Env) (remotebuild.Result, error) {
	def, err := clusterstate.DecodeTable(table)
	if err != nil {
		return remotebuild.Result{}, err
	}
	var mu sync.Mutex
	var unused []string
	opt := file.Options{Stores: env.Stores, FS: env.FS, TempDir: env.Dir, Delimiter: job.Delimiter, Null: job.Null, Header: job.Header}
	opt.Unused = func(message string) {
		mu.Lock()
		defer mu.Unlock()
		if !slices.Contains(unused, message) {
			unused = append(unused, message)
		}
	}
	if job.Name != "" {
		r.named.Lock()
		defer r.named.Unlock()
	}
	sum, err := Build(ctx, Options{Table: def, Dir: env.Dir, FS: env.FS, Load: job.Load, Name: job.Name, Format: job.Format, Workers: 1, File: opt}, job.Inputs,
		func(ctx context.Context, b Built) error { return env.Emit(ctx, b.Name, b.Path, b.CRC) })
	return remotebuild.Result{Segments: sum.Names, Warnings: append(unused, sum.Rejected.Messages()...)}, err
}
