// Package auditlog moves audit entries from the cluster state to the deep store, expires them, and
// forwards them to external receivers. Package audit creates the entries.
//
// A block is a batch of consecutive, hash-chained entries. A run is a sequence of blocks merged
// into one deep store object.
package auditlog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/audit/sink"
)

// Manager archives, reads and forwards the audit log.
// Set its exported fields before use; options are documented in controller.Config.
type Manager struct {
	Cluster *proposer.Proposer

	Log        *slog.Logger
	Recorder   *audit.Recorder
	Lease      time.Duration
	DeepStore  objstore.Store
	AuditSinks sink.Options
	Now        func() time.Time

	BacklogBytes uint64 // see resource.StateBudget.Audit; 0 means that it is large

	errs componentErrors
}

// Blocks of audit entries move from the cluster state to the deep store when their text totals
// auditRunBytes or the oldest block reaches auditRunAge. One read request returns about
// auditRunBytes/2 bytes, in at most auditPageBlocks blocks.
const (
	auditRunBytes   = 8 << 20
	auditRunAge     = time.Hour
	auditPageBlocks = 2000
)

// Policy returns the audit policy, or nil if auditing is off.
func Policy(st *state.State) *audit.Policy { return audit.PolicyOf(st.Setting) }

// componentErrors maps a health component to its last error message.
type componentErrors struct{ sync.Map }

// StoreComponent is the name under which errors in archiving or expiring the audit log appear in
// health reports.
const StoreComponent = "audit log"

// ReceiverComponent returns the name under which an audit log receiver appears in health reports.
func ReceiverComponent(name string) string { return "audit receiver " + name }

func (mgr *Manager) recordError(component string, err error) {
	if err == nil {
		mgr.errs.Delete(component)
	} else if _, known := mgr.errs.Swap(component, apierr.OneLine(err)); !known {
		mgr.Log.Warn(component+" failed; retrying", "err", err)
	}
}

// addTo adds the errors to a health report.
func (e *componentErrors) addTo(health map[string]string) {
	for component, why := range e.Range {
		health[component.(string)] = why.(string)
	}
}

// Run archives, expires and forwards the audit log until ctx is done. It runs on the leader.
func (mgr *Manager) Run(ctx context.Context) {
	defer mgr.errs.Clear()
	senders := auditSenders{}
	defer senders.stop()
	for mgr.Cluster.Sleep(ctx, min(jobs.Period, mgr.Lease/4)) {
		if mgr.Cluster.State().AuditLog().Head() == nil {
			continue
		}
		mgr.reconcileSenders(ctx, senders)
		runBytes := min(cmp.Or(mgr.BacklogBytes/4, auditRunBytes), auditRunBytes) // a run must be due before the backlog is full
		err := errors.Join(mgr.Archive(ctx, runBytes), mgr.Expire(ctx, mgr.Now()))
		if ctx.Err() == nil {
			mgr.recordError(StoreComponent, err)
		}
	}
}

func (mgr *Manager) proposeProgress(ctx context.Context, t *pb.MaintainAudit) error {
	_, err := mgr.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_MaintainAudit{MaintainAudit: t}})
	return err
}

func auditPrefix(cluster string) string { return "audit/" + cluster + "/" }

// Archive moves blocks of audit entries from the cluster state to the deep store, once they total
// runBytes or the oldest reaches auditRunAge. Each object is uploaded before the cluster state
// refers to it.
func (mgr *Manager) Archive(ctx context.Context, runBytes uint64) error {
	for {
		st := mgr.Cluster.State()
		blocks := dueBlocks(st, runBytes, mgr.Now())
		if len(blocks) == 0 {
			return nil
		}
		run, data, err := mergeBlocks(blocks)
		if err != nil {
			return err
		}
		run.Object = fmt.Sprintf("%s%020d-%020d.zst", auditPrefix(st.ClusterID), run.First, run.Last)
		if err := mgr.DeepStore.Put(ctx, run.Object, bytes.NewReader(data), int64(len(data))); err != nil {
			return fmt.Errorf("%s: %w", run.Object, err)
		}
		if err := mgr.proposeProgress(ctx, &pb.MaintainAudit{Archived: run}); err != nil {
			return err
		}
	}
}

// dueBlocks returns the audit blocks to archive in the next deep store object, or nil if neither
// the size nor the age threshold has been reached.
func dueBlocks(st *state.State, runBytes uint64, now time.Time) (blocks []*pb.AuditBlock) {
	size := uint64(0)
	for b := range st.AuditLog().Blocks(st.AuditLog().Head().GetArchived() + 1) {
		blocks = append(blocks, b)
		if size += b.TextBytes; size >= runBytes {
			return blocks
		}
	}
	if len(blocks) > 0 && now.Sub(time.UnixMicro(blocks[0].ChainedMicros)) >= auditRunAge {
		return blocks
	}
	return nil
}

// mergeBlocks merges consecutive blocks and returns the result with its compressed data.
func mergeBlocks(blocks []*pb.AuditBlock) (run *pb.AuditBlock, data []byte, err error) {
	run = &pb.AuditBlock{First: blocks[0].First, Prev: blocks[0].Prev, MinMicros: blocks[0].MinMicros}
	var entries []byte
	for _, b := range blocks {
		if entries, err = audit.Unpack(entries, b.Data); err != nil {
			return nil, nil, err
		}
		run.Last, run.Hash, run.ChainedMicros = b.Last, b.Hash, b.ChainedMicros
		run.MinMicros, run.MaxMicros = min(run.MinMicros, b.MinMicros), max(run.MaxMicros, b.MaxMicros)
	}
	data = audit.Pack(entries)
	run.Bytes, run.TextBytes = uint64(len(data)), uint64(len(entries))
	return run, data, nil
}

// Expire deletes archived objects that exceed the age or size limit. It first records the
// deletion in the audit log.
func (mgr *Manager) Expire(ctx context.Context, now time.Time) error {
	st := mgr.Cluster.State()
	p, stored := audit.Read(st.Setting), int64(st.AuditLog().Head().GetStoredBytes())
	var gone []*pb.AuditBlock
	why := audit.SettingRetention
	for b := range st.AuditLog().Blocks(0) {
		old := now.Sub(time.UnixMicro(b.ChainedMicros)) > p.Retention
		if b.Object == "" || !old && stored <= p.MaxBytes {
			break
		}
		if !old {
			why = audit.SettingMaxBytes
		}
		gone, stored = append(gone, b), stored-int64(b.Bytes)
	}
	if len(gone) == 0 {
		return nil
	}
	last := gone[len(gone)-1]
	if err := mgr.Recorder.Require(audit.Entry{Kind: audit.AuditLog, Action: "retention", Outcome: audit.OK, Count: int64(last.Last - gone[0].First + 1),
		Detail: fmt.Sprintf("entries up to %s were removed because of %s", audit.Link{Seq: last.Last, Hash: last.Hash}, why)}); err != nil {
		return err
	}
	if err := mgr.proposeProgress(ctx, &pb.MaintainAudit{ExpireThrough: last.Last}); err != nil {
		return err
	}
	return mgr.deleteObjects(ctx, path.Dir(last.Object)+"/", last.Last)
}

// deleteObjects deletes the archived audit objects under prefix whose first entry number is at most
// upTo. That includes orphaned objects from a leader that was interrupted while archiving.
func (mgr *Manager) deleteObjects(ctx context.Context, prefix string, upTo uint64) error {
	var keys []string
	end := fmt.Sprintf("%s%020d", prefix, upTo+1)
	err := mgr.DeepStore.List(ctx, prefix, func(o objstore.Info) error {
		if o.Key < end && strings.HasSuffix(o.Key, ".zst") {
			keys = append(keys, o.Key)
		}
		return nil
	})
	for _, key := range keys {
		err = errors.Join(err, mgr.DeepStore.Delete(ctx, key))
	}
	return err
}

// ReadAudit returns a page of audit blocks after catching up with the leader.
func (mgr *Manager) ReadAudit(ctx context.Context, r *pb.AuditRequest) (*pb.AuditPage, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := mgr.Cluster.CatchUp(ctx); err != nil {
		return nil, err
	}
	page, size := &pb.AuditPage{}, uint64(0)
	for _, b := range blocksInRange(mgr.Cluster.State(), r) {
		b, err := mgr.loadBlock(ctx, b)
		if err != nil {
			return nil, err
		}
		page.Blocks = append(page.Blocks, b)
		if size += b.TextBytes; size >= auditRunBytes/2 || len(page.Blocks) == auditPageBlocks {
			break
		}
	}
	return page, nil
}

// blocksInRange returns the blocks that overlap the requested range, in the requested order.
func blocksInRange(st *state.State, r *pb.AuditRequest) (out []*pb.AuditBlock) {
	for b := range st.AuditLog().Blocks(r.From) {
		if b.First > r.To {
			break
		}
		if b.MaxMicros >= r.MinMicros && b.MinMicros <= r.MaxMicros {
			out = append(out, b)
		}
	}
	if r.Backwards {
		slices.Reverse(out)
	}
	return out
}

// loadBlock returns b with its data, which it reads from the deep store if necessary.
func (mgr *Manager) loadBlock(ctx context.Context, b *pb.AuditBlock) (*pb.AuditBlock, error) {
	if b.Object == "" {
		return b, nil
	}
	b = proto.CloneOf(b)
	in, err := mgr.DeepStore.Get(ctx, b.Object)
	if err == nil {
		defer in.Close()
		b.Data, err = io.ReadAll(io.LimitReader(in, int64(b.Bytes)))
	}
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, apierr.NotFound("audit log file %s (entries %d to %d) is missing from the deep store", b.Object, b.First, b.Last)
	case err != nil:
		return nil, api.Errorf(http.StatusBadGateway, "%s: %v", b.Object, err)
	}
	return b, nil
}

// ReadLines returns a page of audit entries and the sequence number of the first one. The page
// starts at sequence number from, or at the oldest retained entry if that is later. The entries are
// verified against the hashes in the cluster state.
func (mgr *Manager) ReadLines(ctx context.Context, from uint64) (first uint64, lines [][]byte, err error) {
	size := uint64(0)
	for b := range mgr.Cluster.State().AuditLog().Blocks(from) {
		if b, err = mgr.loadBlock(ctx, b); err != nil {
			return 0, nil, err
		}
		some, err := audit.Lines(b)
		if err != nil {
			return 0, nil, err
		}
		if lines == nil {
			first = max(from, b.First)
			some = some[first-b.First:]
		}
		lines = append(lines, some...)
		if size += b.TextBytes; size >= auditRunBytes/2 {
			break
		}
	}
	return first, lines, nil
}

// AddHealth adds archiving and forwarding errors to a health report.
func (mgr *Manager) AddHealth(h map[string]string) { mgr.errs.addTo(h) }
