package minion

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// An Executor runs a subtask of one task type, reading segments with Work.Open and producing them
// with Work.Add. The output takes effect atomically, and only if the Executor returns nil. A
// subtask can be retried while another minion is still running it.
type Executor func(ctx context.Context, w *Work) error

// executors maps task types to their implementations.
var executors = map[string]Executor{
	schema.TaskErase:         withConditions(erase),
	schema.TaskExpireHistory: withConditions(expire),
	schema.TaskMerge:         merge,
	schema.TaskOrphans:       deleteOrphans,
	schema.TaskPurge:         withConditions(purge),
	schema.TaskRewrite:       rewriteLayout,
	schema.TaskRefresh:       refresh,

	schema.TaskRealtimeToOffline: move,
	schema.TaskReencrypt:         reencrypt,
}

// withConditions gives an executor the memory scope that it needs to evaluate the conditions of users, such as those of legal holds.
func withConditions(do Executor) Executor {
	return func(ctx context.Context, w *Work) error {
		scope, end := w.m.cfg.Memory.WithScope(ctx, "")
		defer end()
		err := do(scope, w)
		// After an eviction, even a success may rest on an expression that failed for lack of memory.
		if cause := context.Cause(scope); errors.Is(cause, resource.ErrScopeEvicted) {
			return cause
		}
		return err
	}
}

// Work is one attempt at a subtask.
type Work struct {
	Attempt *pb.SubtaskAttempt

	m   *Minion
	dir string
	tmp int
	// evict cancels the executor; see openAccount.
	evict context.CancelCauseFunc
	// erasure is true if this subtask purges rows for an erasure request; see mustDiscardRejected.
	erasure bool
	// droppedColumns has the IDs of the dropped columns that a purge removes.
	droppedColumns []uint32

	mu          sync.Mutex // guards the fields below
	note        string
	done, total uint64
	outputs     []*pb.Segment
	unchanged   []string
	result      string
}

func newWork(m *Minion, a *pb.SubtaskAttempt) *Work {
	return &Work{Attempt: a, m: m, dir: filepath.Join(m.cfg.Dir, strconv.FormatUint(a.Load, 10))}
}

// run executes the subtask while renewing its lease, and reports the outcome.
func (w *Work) run() {
	start := time.Now()
	ctx, cancel := context.WithCancel(w.m.ctx)
	defer cancel()
	var beats sync.WaitGroup
	safego.Daemon(&beats, func() {
		for retry.Sleep(ctx, time.Duration(w.Attempt.LeaseMillis)*time.Millisecond/6) {
			if w.m.cfg.Disk.Hangs() {
				continue // the executor may be stuck in a read, which has no deadline, so let the lease expire
			}
			if res, err := w.report(ctx, pb.SubtaskStatus_SUBTASK_RUNNING, ""); err == nil && res.Lost {
				cancel()
			}
		}
	})
	err := safego.Call(func() error { return w.execute(ctx) })
	lost := ctx.Err() != nil
	cancel()
	beats.Wait()
	if err := w.m.fs.RemoveAll(w.dir); err != nil {
		w.m.log.Warn("could not remove task files; they will be removed at the next start", "dir", w.dir, "err", err)
	}
	result := "built"
	switch {
	case lost: // shutdown or reassignment
		result = "lost"
	case err != nil:
		result = "failed"
		w.m.log.Warn("subtask failed", "task", w.Attempt.Job, "subtask", w.Attempt.Number, "err", err)
		_, err = w.report(w.m.ctx, pb.SubtaskStatus_SUBTASK_FAILED, err.Error())
	default:
		_, err = w.report(w.m.ctx, pb.SubtaskStatus_SUBTASK_BUILT, "")
	}
	if err != nil && !lost {
		w.m.log.Warn("could not report subtask result", "task", w.Attempt.Job, "subtask", w.Attempt.Number, "err", err)
	}
	w.m.metrics.subtasks.WithLabelValues(w.Attempt.Kind, result).Inc()
	w.m.metrics.seconds.WithLabelValues(w.Attempt.Kind).Observe(time.Since(start).Seconds())
}

func (w *Work) execute(ctx context.Context) error {
	do := executors[w.Attempt.Kind]
	if do == nil {
		return fmt.Errorf("this minion does not support task type %s", w.Attempt.Kind)
	}
	if err := w.m.fs.MkdirAll(w.dir); err != nil {
		return err
	}
	ctx, w.evict = context.WithCancelCause(ctx)
	defer w.evict(nil)
	err := segment.Guard(func() error { return do(ctx, w) })
	if errors.Is(err, context.Canceled) {
		return cmp.Or(context.Cause(ctx), err)
	}
	return err
}

// openAccount returns an account in the process's pool, which may fail the subtask to reclaim the memory. A limit of 0
// means the pool's size. The caller must close the account.
func (w *Work) openAccount(ctx context.Context, limit int64) *resource.Account {
	return w.m.cfg.Memory.Open(ctx, limit, w.evict)
}

func (w *Work) report(ctx context.Context, status pb.SubtaskStatus, note string) (*pb.ReportSubtaskResponse, error) {
	w.mu.Lock()
	r := &pb.ReportSubtaskRequest{ProtocolVersion: api.ProtocolVersion, InstanceId: w.m.cfg.Instance.Id, Load: w.Attempt.Load, Status: status,
		Note: w.note, Done: w.done, Total: w.total}
	if status == pb.SubtaskStatus_SUBTASK_BUILT {
		r.Segments, r.Unchanged, r.Result = w.outputs, w.unchanged, w.result
	}
	w.mu.Unlock()
	if note != "" {
		r.Note = note
	}
	return w.m.cfg.Controller.ReportSubtask(ctx, r)
}

// Progress sets the progress that the next lease renewal reports.
func (w *Work) Progress(done, total uint64, note string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done, w.total, w.note = done, total, note
}

// Unchanged records that an input segment needs no replacement.
func (w *Work) Unchanged(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unchanged = append(w.unchanged, name)
}

// Result sets the subtask's result to the JSON encoding of v.
func (w *Work) Result(v any) error {
	raw, err := json.Marshal(v)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result = string(raw)
	return err
}

// Orphans returns the deep store keys that the cluster does not reference.
func (w *Work) Orphans(ctx context.Context, keys []string) ([]string, error) {
	res, err := w.m.cfg.Controller.ReportSubtask(ctx, &pb.ReportSubtaskRequest{ProtocolVersion: api.ProtocolVersion,
		InstanceId: w.m.cfg.Instance.Id, Load: w.Attempt.Load, Status: pb.SubtaskStatus_SUBTASK_RUNNING, Objects: keys})
	if err == nil && res.Lost {
		err = errors.New("the subtask was reassigned to another minion")
	}
	return res.GetOrphans(), err
}

// file returns a path for a new temporary file.
func (w *Work) file() string {
	w.tmp++
	return filepath.Join(w.dir, strconv.Itoa(w.tmp))
}

// Open reads a segment from the deep store and checks that it is the committed one.
// The caller releases it.
func (w *Work) Open(ctx context.Context, seg *pb.Segment) (*immutable.Segment, error) {
	key, err := w.m.cfg.DeepStore.Key(seg.Uri)
	if err != nil {
		return nil, err
	}
	r, err := w.m.cfg.DeepStore.Get(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", seg.Name, err)
	}
	defer r.Close()
	path := w.file()
	f, err := w.m.fs.Create(path)
	if err != nil {
		return nil, err
	}
	h := crc32c.New()
	n, err := io.Copy(io.MultiWriter(f, h), r)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("segment %s: %w", seg.Name, err)
	}
	w.m.metrics.bytes.WithLabelValues("read").Add(float64(n))
	if h.Sum32() != seg.Crc {
		return nil, fmt.Errorf("segment %s: %w", seg.Name, segment.Corruptf("the copy in the deep store has checksum %08x, expected %08x", h.Sum32(), seg.Crc))
	}
	file, err := immutable.Open(w.m.fs, path, immutable.Options{Decrypted: w.m.decrypted})
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", seg.Name, err)
	}
	clusterview.CompleteMetadata(file.Metadata(), seg)
	return file, w.m.fs.Remove(path) // the memory mapping stays valid
}

// Config returns the build configuration for a schema version, where 0 means the current one.
func (w *Work) Config(version uint32, meta *segment.Metadata) (build.Config, error) {
	if version == 0 {
		version = w.Attempt.Table.SchemaVersion
	}
	def, err := clusterstate.SharedTableAt(w.Attempt.Table, version)
	if err != nil {
		return build.Config{}, err
	}
	meta.Table, meta.TableID = def.Name, def.ID
	return build.Config{Table: def, Meta: meta, StarTrees: startree.Compiler{}, TreeBudgets: &w.m.treeTime, Memory: w.m.cfg.Memory}, nil
}

// Add uploads a built segment and deletes the local file. The segment becomes visible together with
// the subtask's other outputs. seg supplies the metadata that the file lacks: stream position, row
// accounting and the unrounded MaxTime.
func (w *Work) Add(ctx context.Context, path string, res build.Result, def *schema.Table, seg *pb.Segment) error {
	file, err := immutable.Open(w.m.fs, path, immutable.Options{Decrypted: w.m.decrypted})
	if err != nil {
		return err
	}
	parts, err := segment.PartitionsOf(file, def)
	file.Release()
	if err != nil {
		return err
	}
	m := res.Metadata
	newest := m.MaxTime
	if seg.HasTime { // keep the MaxTime from before timestamps were rounded down; see extendMaxTime
		newest = max(newest, seg.MaxTime)
	}
	seg.Name, seg.Rows, seg.Records, seg.Rejected, seg.SchemaVersion = m.Name, uint64(m.NumDocs), m.Records, m.Rejected, m.SchemaVersion
	seg.Crc, seg.Bytes, seg.RowSum, seg.HasTime, seg.MinTime, seg.MaxTime = res.CRC, res.Bytes, m.RowSum, m.HasTime, m.MinTime, newest
	seg.ColumnStats = segment.EncodeStats(m, parts)
	key := fmt.Sprintf("%s%s-%08x.seg", w.Attempt.Prefix, m.Name, res.CRC)
	seg.Uri = w.m.cfg.DeepStore.URI(key)
	f, err := w.m.fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	e := def.Config.Encryption
	kept, err := objstore.PutEncrypted(ctx, w.m.cfg.DeepStore, key, io.NewSectionReader(f, 0, int64(res.Bytes)),
		int64(res.Bytes), e.SSE, e.KMSKey, objstore.EncryptedBy(e.Key))
	if err != nil {
		return fmt.Errorf("could not write segment %s to the deep store: %w", m.Name, err)
	}
	seg.Encryption, seg.KmsKey, seg.EncryptedBy = kept.SSE, kept.KMSKey, kept.EncryptedBy
	w.m.metrics.bytes.WithLabelValues("written").Add(float64(res.Bytes))
	w.mu.Lock()
	w.outputs = append(w.outputs, seg)
	w.mu.Unlock()
	return w.m.fs.Remove(path)
}
