package load

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/remotebuild"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// maxUnnamedJobs limits the concurrent build jobs that do not specify a segment name. Each job uses
// one core and allocates prefetch buffers that are not charged to any memory pool.
const maxUnnamedJobs = 2

var errJobMemory = api.Errorf(http.StatusServiceUnavailable, "out of memory: retry when the server is less busy, or use alluvium ingest")

// JobRunner builds segments for controllers, with one worker per job. It is safe for concurrent use.
type JobRunner struct {
	memory *resource.Pool
	// named and unnamed limit the concurrent jobs with and without a segment name. Named jobs run
	// one at a time, because they put all rows in one segment and may need a lot of memory.
	named, unnamed *semaphore.Weighted
}

// NewJobRunner returns a runner that charges its builds to memory, which may be nil. File readers
// use the process's decode pool instead.
func NewJobRunner(memory *resource.Pool) *JobRunner {
	return &JobRunner{memory: memory, named: semaphore.NewWeighted(1), unnamed: semaphore.NewWeighted(maxUnnamedJobs)}
}

// Run is a remotebuild.BuildFunc. It waits for a free slot. It returns api.ErrUnavailable if the
// pool is exhausted and the job is its largest user.
func (r *JobRunner) Run(ctx context.Context, table *pb.Table, job remotebuild.Job, env remotebuild.Env) (remotebuild.Result, error) {
	slots := r.unnamed
	if job.Name != "" {
		slots = r.named
	}
	if err := slots.Acquire(ctx, 1); err != nil {
		return remotebuild.Result{}, err
	}
	defer slots.Release(1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	held := resource.Reservation{Account: r.memory.Open(ctx, 0, func(error) { cancel(errJobMemory) })}
	defer held.Account.Close()
	// The table's transforms and star-trees have accounts of their own.
	ctx, endScope := r.memory.WithScope(ctx, "")
	defer endScope()
	reserve := func(bytes int64) error {
		if held.Set(bytes) != nil {
			// Cancel the job with a cause instead of returning the memory error, which would be
			// reported as a problem with the input file.
			cancel(errJobMemory)
		}
		return ctx.Err()
	}
	grow := func(bytes int64) error {
		if bytes <= held.Held() {
			return nil
		}
		return reserve(bytes)
	}
	res, err := r.runJob(ctx, table, job, env, reserve, grow)
	// A decoder reports the shortage as an invalid record.
	if errors.Is(err, resource.ErrScopeEvicted) || errors.Is(context.Cause(ctx), resource.ErrScopeEvicted) {
		err = errJobMemory
	}
	return res, err
}

func (r *JobRunner) runJob(
	ctx context.Context, table *pb.Table, job remotebuild.Job, env remotebuild.Env, reserve, grow func(int64) error,
) (remotebuild.Result, error) {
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
	load := Options{Table: def, Dir: env.Dir, FS: env.FS, Load: job.Load, Name: job.Name, Workers: 1, File: opt, reserve: reserve, grow: grow}
	if job.Name == "" {
		load.buildMemory = r.memory.Size() / (maxUnnamedJobs + 1) // leaves one share to statements
	}
	sum, err := Build(ctx, load, job.Inputs, func(ctx context.Context, b Built) error { return env.Emit(ctx, b.Name, b.Path, b.CRC) })
	return remotebuild.Result{Segments: sum.Names, Warnings: append(unused, sum.Rejected.Messages()...)}, err
}
