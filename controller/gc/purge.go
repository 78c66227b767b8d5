package gc

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// KindPurge is the kind of jobs that delete rows permanently.
const KindPurge = clusterstate.JobPurge

// PurgeParameters holds the parameters of a purge job.
type PurgeParameters struct {
	Where string `json:"where"`
	Now   int64  `json:"nowMicros"`
	// Columns has the IDs of the columns in Where, by name; see match.Condition.CheckColumns.
	Columns map[string]uint32 `json:"columns,omitempty"`
	// BucketEnds holds, for each hash bucket, the row sequence number that the bucket had reached when
	// the purge was requested. In a temporal table, rows written later are not erased.
	clusterstate.BucketEnds
	// Erasure makes the purge also discard the stored contents of records that ingestion rejected.
	// They may hold personal data, but the predicate cannot match them because they never became
	// rows.
	Erasure bool `json:"erasure,omitempty"`
	// DroppedColumns has the IDs of the dropped columns whose values the purge removes from all rows.
	DroppedColumns []uint32 `json:"droppedColumns,omitempty"`
}

// purgeProgress is the progress of a purge job.
type purgeProgress struct {
	Phase  string `json:"phase"` // SEALING, REWRITING or DELETING
	Detail string `json:"detail,omitempty"`
	Rows   uint64 `json:"rowsPurged"`
	// HeldBy lists the backups, tables and clusters that may still have the rows; see HoldersOf.
	HeldBy []string `json:"heldBy,omitempty"`
	// Served bounds the rows that queries may have seen before the purge; see measureEnds. It is complete once Measured is true.
	Served   streamEnds `json:"served,omitempty"`
	Measured bool       `json:"measured,omitempty"`
	// CleanIndex is the log index at which no visible segment had rows to purge. It is set in the phase DELETING.
	CleanIndex uint64 `json:"cleanIndex,omitempty"`
}

// CheckUpsertPurge rejects purging an upsert table while ingestion could copy purged values from
// old rows into new ones, as partial upserts do. The purge is allowed if the table is paused, or if
// filtered is true and the table filters out the erased values during ingestion.
func (c *Collector) CheckUpsertPurge(tab *pb.Table, def *schema.Table, filtered bool) error {
	filtered = filtered && slices.ContainsFunc(def.Config.Ingestion.Privacy, func(p schema.Protection) bool { return len(p.Erased) > 0 })
	if (def.MergesRows() || def.Config.AppliesChanges()) && tab.Pause == nil && !filtered {
		feature := "several comparison columns"
		if def.Config.PartialUpsert() {
			feature = "partial upserts"
		} else if def.Config.AppliesChanges() {
			feature = "change events that omit unchanged values"
		}
		return apierr.Conflict("cannot purge table %q while it is ingesting: it uses %s, which could copy purged values into new rows; "+
			"pause it until the purge is done", tab.Name, feature)
	}
	return nil
}

// Erase starts the purge job for an ERASE statement that a broker has already validated.
func (c *Collector) Erase(ctx context.Context, r *pb.ApplyDDLRequest, asked *pb.Job) (*pb.ApplyDDLResponse, error) {
	tab := c.Cluster.State().Table(asked.TableId)
	if tab == nil || !tab.Temporal {
		return nil, apierr.NotFound("temporal table with id %d does not exist", asked.TableId)
	}
	job := &pb.Job{Kind: KindPurge, TableId: tab.Id, Subject: tab.Name, Owner: r.User, Parameters: asked.Parameters, Locks: []string{tasks.Lock(tab.Id)}}
	job, err := c.BeginPreempting(ctx, job)
	if err != nil {
		return nil, err
	}
	res := &pb.ApplyDDLResponse{Index: job.Number, Changes: []*pb.Change{{Entity: &pb.Change_Job{Job: job}}}}
	for _, name := range c.Cluster.State().SparedDroppedTables(tab) {
		res.Warnings = append(res.Warnings, fmt.Sprintf(
			"the rows may remain in dropped table %s, which has another owner: its owner or an administrator can run PURGE DROPPED TABLE", name))
	}
	return res, nil
}

// BeginPreempting starts a job after canceling any automatic tasks that hold locks that the job
// needs.
func (c *Collector) BeginPreempting(ctx context.Context, job *pb.Job) (*pb.Job, error) {
	for other := range c.Cluster.State().Jobs() {
		if state.JobOpen(other) && other.Owner == "" && tasks.ByName(other.Kind) != nil &&
			slices.ContainsFunc(other.Locks, func(l string) bool { return slices.Contains(job.Locks, l) }) {
			if err := c.Jobs.SetStatusAll(ctx, []*pb.Job{other}, pb.JobStatus_JOB_CANCELLED, "a purge or rewrite of the table is in progress"); err != nil {
				return nil, err
			}
		}
	}
	return c.Jobs.Begin(ctx, job)
}

// HoldersOf lists the places that may still contain a table's rows after a purge: its backups,
// clones and branches, other owners' dropped tables that had its name, and other clusters that share
// the deep store. Files that any of them refer to are not deleted.
func (c *Collector) HoldersOf(ctx context.Context, st *state.State, tab *pb.Table) []string {
	holders := recovery.Relatives(st, tab)
	for _, name := range st.SparedDroppedTables(tab) {
		holders = append(holders, "dropped table "+name)
	}
	others, err := archive.OtherClusters(ctx, c.DeepStore, st.ClusterID)
	if err != nil {
		c.Log.Warn("could not list the clusters in the deep store", "err", err)
		return append(holders, "any other cluster in the deep store (could not be checked)")
	}
	for _, id := range others {
		holders = append(holders, "cluster "+id)
	}
	return holders
}

// PurgeStep advances a purge job. It is a jobs.StepFunc.
func (c *Collector) PurgeStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	tab := st.Table(job.TableId)
	if tab == nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: "the table no longer exists"}, nil
	}
	var how PurgeParameters
	if json.Unmarshal(job.Parameters, &how) == nil && how.Layout != clusterstate.LayoutID(tab) {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: "the buckets of the table changed concurrently"}, nil
	}
	last := progressOf(job)
	p := purgeProgress{HeldBy: c.HoldersOf(ctx, st, tab), Served: streamEnds{}, Measured: last.Measured}
	maps.Copy(p.Served, last.Served)
	if !p.Measured {
		p.Phase, p.Detail = "SEALING", c.measureEnds(job, p.Served)
		if p.Measured = p.Detail == ""; !p.Measured || len(p.Served) > len(last.Served) {
			return purgeUpdate(job, p, pb.JobStatus_JOB_RUNNING), nil // SegmentsToRewrite reads the stored progress
		}
	}
	seen, open, failed := map[string]bool{}, "", ""
	for part := range st.Jobs() {
		if part.Parent != job.Number {
			continue
		}
		subtasks, plan, err := tasks.SubtasksOf(st, part)
		if err != nil {
			return nil, err
		}
		if state.JobOpen(part) {
			open = fmt.Sprintf("%d of %d subtasks are complete", part.Done, part.Total)
		} else if part.Status != pb.JobStatus_JOB_DONE {
			failed = fmt.Sprintf("%s %s: %s", part.Id, strings.ToLower(state.JobStatusName(part.Status)), part.Error)
		}
		for i := range subtasks {
			var found struct {
				Rows uint64 `json:"rowsPurged"`
				// Erased is the equivalent of Rows for the subtasks of ERASE, whose result
				// (clusterstate.Removed) uses a different JSON key.
				Erased uint64 `json:"rows"`
			}
			if json.Unmarshal(subtasks[i].Result, &found) == nil {
				p.Rows += found.Rows + found.Erased
			}
			for _, name := range plan.Subtasks[i].Replaces {
				seen[name] = seen[name] || subtasks[i].Status == tasks.Done
			}
		}
	}
	switch {
	case failed != "":
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: failed + "; some rows may remain, so retry the purge", Progress: job.Progress}, nil
	case open != "":
		p.Phase, p.Detail = "REWRITING", open
		return purgeUpdate(job, p, pb.JobStatus_JOB_RUNNING), nil
	}
	// Deleting the old files takes minutes. The table is scanned again only afterwards.
	if last.Phase == "DELETING" {
		if detail := undeleted(st, job, last.CleanIndex); detail != "" {
			p.Phase, p.Detail, p.CleanIndex = last.Phase, detail, last.CleanIndex
			return purgeUpdate(job, p, pb.JobStatus_JOB_RUNNING), nil
		}
	}
	todo, waits, err := c.SegmentsToRewrite(ctx, st, job, seen)
	switch {
	case err != nil:
		return nil, err
	case waits != "":
		p.Phase, p.Detail = "SEALING", waits
	case len(todo) > 0:
		p.Phase = "REWRITING"
		part, err := purgeTask(tab, job, todo)
		if err != nil {
			return nil, err
		}
		// The rewrite runs as a child job. It takes a lock of its own, because the parent purge job
		// already holds the table lock.
		part.Parent, part.Locks = job.Number, []string{fmt.Sprintf("part/%d", job.Number)}
		if _, err := c.Jobs.Begin(ctx, part); err != nil {
			return nil, err
		}
	default:
		p.CleanIndex = cmp.Or(last.CleanIndex, st.Index)
		p.Phase, p.Detail = "DELETING", undeleted(st, job, p.CleanIndex)
		if p.Detail == "" {
			return purgeUpdate(job, p, pb.JobStatus_JOB_DONE), nil
		}
	}
	return purgeUpdate(job, p, pb.JobStatus_JOB_RUNNING), nil
}

// progressOf returns the stored progress of a purge job, or the zero value if it has none yet.
func progressOf(job *pb.Job) (p purgeProgress) {
	if json.Unmarshal(job.Progress, &p) != nil {
		return purgeProgress{}
	}
	return p
}

// purgeTask returns the task that rewrites segs. In upsert and temporal tables rows supersede each
// other, so a whole partition is one subtask.
func purgeTask(tab *pb.Table, job *pb.Job, segs []*pb.Segment) (*pb.Job, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	kind, plan := schema.TaskPurge, tasks.Plan{}
	if tab.Temporal {
		kind = schema.TaskErase
	}
	if def.Model().Versioned() {
		of := map[uint32][]*pb.Segment{}
		for _, seg := range segs {
			of[seg.Partition] = append(of[seg.Partition], seg)
		}
		for _, partition := range slices.Sorted(maps.Keys(of)) {
			plan.Subtasks = append(plan.Subtasks, tasks.SingleSubtask(tab.Id, of[partition], job.Parameters))
		}
	} else {
		plan.Subtasks = tasks.Rewrite(tab.Id, segs, job.Parameters)
	}
	return tasks.Job(kind, tab, job.Owner, plan)
}

// purgeUpdate returns the command that records a purge job's progress and status. It returns nil if
// the job is still running and its progress is unchanged.
func purgeUpdate(job *pb.Job, p purgeProgress, status pb.JobStatus) *pb.AdvanceJob {
	raw, err := json.Marshal(p)
	if err != nil || status == pb.JobStatus_JOB_RUNNING && string(raw) == string(job.Progress) {
		return nil
	}
	return &pb.AdvanceJob{Progress: raw, Status: status, Total: 1, Done: map[pb.JobStatus]uint64{pb.JobStatus_JOB_DONE: 1}[status]}
}

// SegmentsToRewrite returns the segments that may still hold rows to purge, because they or their first rows
// predate the job, or they were re-ingested. It requests that consuming segments be sealed. If a segment cannot
// be rewritten yet, waits gives the reason.
func (c *Collector) SegmentsToRewrite(ctx context.Context, st *state.State, job *pb.Job, seen map[string]bool) (todo []*pb.Segment, waits string, err error) {
	var seal []uint32 // partitions
	temporal := st.Table(job.TableId).GetTemporal()
	served, observed := progressOf(job).Served, sync.OnceValue(c.Liveness.Leases.All)
	how := PurgeParameters{}
	if err := json.Unmarshal(job.Parameters, &how); err != nil {
		return nil, "", fmt.Errorf("invalid parameters of job %s: %w", job.Id, err)
	}
	for seg := range st.TableSegments(job.TableId) {
		there := hasOlderRows(seg, job)
		made := seg.EndReason == "task" && min(seg.Load, seg.VisibleIndex) > job.Number // a restored segment's Load can be a placeholder
		// Row sequence numbers also cover rows that were committed but not yet in
		// a segment when the job began. A temporal table has no other rows.
		written := seg.FirstSeq < how.Of(schema.BucketOfPartition(seg.Partition))
		if temporal {
			there = written
		} else if schema.IsWritePartition(seg.Partition) {
			there = there || written
		}
		end, measured := served[seg.Partition]
		// A partition that was closed and read to its end before the purge could measure it is covered whole.
		wasServed, lags := seg.FirstSeq < end || !measured && st.Partition(job.TableId, seg.Partition).GetDone(), false
		if wasServed && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			p := progressOfReplicas(observed(), seg, job)
			lags = seg.FirstSeq+p.rows < end && !p.atEnd
			wasServed = lags || p.rows > 0 // at the end, any other rows have expired from the stream, or a seek has skipped them
		}
		switch {
		case !clusterstate.Visible(seg) || !there && !wasServed || made || seen[seg.Name]:
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && seg.VisibleIndex > job.Number && st.Table(job.TableId).GetDisabled() != nil:
			waits = "the table is disabled, and has rows that are in no segment yet" // another seal would not include them either
		case lags:
			waits = "segment " + seg.Name + " has yet to consume rows that queries have seen on another replica; " +
				"if the table is paused, cancel the job and resume the table first"
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING:
			waits = "segment " + seg.Name + " is being sealed"
			if !slices.ContainsFunc(seg.CommitJobs, func(asked uint64) bool { return asked > job.Number }) {
				seal = append(seal, seg.Partition)
			}
		case seg.Status != pb.SegmentStatus_SEGMENT_DURABLE:
			waits = "segment " + seg.Name + " is being uploaded to the deep store"
		// A temporal table's segment is included even if earlier removals have emptied it, because
		// the result of the rewrite must also account for the rows that were removed earlier.
		case seg.Rows > 0 || how.Erasure && seg.Rejected > 0 || temporal && clusterstate.SeqCount(seg) > 0:
			todo = append(todo, seg)
		}
	}
	if len(seal) > 0 {
		_, err = c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_CommitSegments{CommitSegments: &pb.CommitSegments{TableId: job.TableId, Partitions: seal}}})
	}
	return todo, waits, err
}

// hasOlderRows reports whether a segment predates a job, or has rows that were re-ingested.
func hasOlderRows(seg *pb.Segment, job *pb.Job) bool {
	// Log indexes decide where they can, because the controllers that stamp commands have different clocks.
	return seg.VisibleIndex < job.Number || seg.CreatedMicros <= job.CreatedMicros || seg.Rereads != ""
}

// deletingFiles is the detail of a purge that waits only for files in the deep store.
const deletingFiles = "files are being deleted from the deep store"

// undeleted describes a file with purged rows that has not been deleted yet. It returns "" if there
// is none. cleanIndex is purgeProgress.CleanIndex.
//
// A busy table always has segments that are being deleted, so the purge must not wait for those without purged rows.
func undeleted(st *state.State, job *pb.Job, cleanIndex uint64) string {
	mayHaveRows := func(seg *pb.Segment) bool {
		clean := seg.RetiredIndex > cleanIndex && (seg.VisibleIndex <= cleanIndex || !hasOlderRows(seg, job))
		return seg.TableId == job.TableId && !clean
	}
	for seg := range st.RetiredSegments() {
		if mayHaveRows(seg) {
			return "segment " + seg.Name + " is retained for queries that started before it was replaced"
		}
	}
	for seg := range st.Deleted() {
		if mayHaveRows(seg) {
			return "the files of segment " + seg.Name + " are being deleted"
		}
	}
	// All files with purged rows had been released when the job recorded deletingFiles. Its version is the log index of that or a later update.
	lastReleased := st.Index
	if progressOf(job).Detail == deletingFiles {
		lastReleased = job.Version
	}
	for file := range st.ReleasedFiles() {
		if file.TableId == job.TableId && file.Index <= lastReleased {
			return deletingFiles
		}
	}
	return ""
}
