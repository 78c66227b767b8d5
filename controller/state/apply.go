package state

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// Result is the outcome of applying a command.
type Result struct {
	Index uint64
	// Code is 0 on success. Otherwise it is an HTTP-like status, Error explains it, and the command
	// had no effect.
	Code  uint32
	Error string
	// Response is the encoded response message, if any.
	Response []byte
	// Changes lists the changed entities, for watchers. If Changes[i] updates a segment, Before[i]
	// is its previous version, otherwise nil.
	Changes []*pb.Change
	Before  []*pb.Segment
}

// Err returns an *api.Error if the command was rejected, otherwise nil.
func (r *Result) Err() error {
	if r.Code == 0 {
		return nil
	}
	return &api.Error{Code: int(r.Code), Message: r.Error}
}

// Apply applies a command at a log index and returns the new state and the result. It never
// modifies s. A rejected command changes no entity, and a recently used idempotency key returns the
// cached result. Call cmdversion.Check first.
func (s *State) Apply(index uint64, cmd *pb.Command) (*State, *Result) {
	if cmd.Key != "" {
		if a, ok := s.results.Get(cmd.Key); ok {
			next := *s
			next.Index = index
			next.observeVersion(cmd)
			return &next, &Result{Index: a.Index, Code: a.Code, Error: a.Error, Response: a.Result}
		}
	}
	tx := newTx(s, index, cmd)
	res := &Result{Index: index}
	response, err := tx.run(cmd)
	if err == nil {
		err = tx.checkReferences()
	}
	if err == nil {
		response = tx.finish(response)
	}
	if err == nil && response != nil {
		res.Response, err = proto.MarshalOptions{Deterministic: true}.Marshal(response)
	}
	if err != nil {
		tx = newTx(s, index, cmd) // roll back
		res.Code, res.Error = errorStatus(err)
	}
	res.Changes, res.Before = tx.changes, tx.before
	if cmd.Key != "" {
		tx.results.Add(&pb.CachedResult{Key: cmd.Key, Index: res.Index, Code: res.Code, Error: res.Error, Result: res.Response})
	}
	next := tx.State // a pointer into tx would keep tx.base reachable, and with it every earlier state
	return &next, res
}

// checkReferences validates what needs to be consistent only after a whole batch.
func (t *tx) checkReferences() error {
	return cmp.Or(t.checkForeignKeys(), t.objects.CheckAcyclic(t.replaced))
}

// finish does the work that follows all commands of a log entry, and returns the entry's response.
func (t *tx) finish(response proto.Message) proto.Message {
	t.markReferenced()
	t.markRestarts()
	t.limitWindow()
	if t.newCommit = t.commits.WithDefinitions(t.newCommit, t.cmd, t.base, &t.State, t.changes); t.newCommit != nil {
		return t.finishCommit(response)
	}
	return response
}

// DryRun does the work of Apply for a batch, and returns the resulting state and the changes. It skips the commands that
// fail, because they may succeed by the time the batch is in the log. It calls afterStep after each command and
// at the end, and stops if that returns an error.
func (s *State) DryRun(batch *pb.Command, afterStep func() error) (*State, []*pb.Change, error) {
	tx := newTx(s, s.Index+1, batch)
	for part := range slices.Chunk(batch.GetBatch().GetCommands(), 1) {
		before := *tx
		if _, err := tx.batch(&pb.Batch{Commands: part}); err != nil {
			*tx = before
		}
		if err := afterStep(); err != nil {
			return nil, nil, err
		}
	}
	_ = tx.checkReferences()
	tx.finish(nil)
	return &tx.State, tx.changes, afterStep()
}

// ApplyEntry is like Apply, for a committed log entry. It rejects a command that panics, which would otherwise stop
// every controller, every restart and every restore. All replicas agree, because Apply is deterministic and leaves s
// intact. A later release that fixes the panic must still reject that entry; see "Command versions" in DESIGN.md.
func (s *State) ApplyEntry(index uint64, cmd *pb.Command) (next *State, res *Result) {
	if err := safego.Call(func() error { next, res = s.Apply(index, cmd); return nil }); err != nil {
		unchanged := newTx(s, index, cmd).State
		// The result is not cached, because the ID in its message differs between replicas.
		return &unchanged, &Result{Index: index, Code: http.StatusInternalServerError, Error: err.Error()}
	}
	return next, res
}

// ApplyPart is like Apply, for one command of a batch that is still being assembled. It skips the
// validation of foreign keys and dependency cycles, which need to be consistent only after the whole batch.
// An open transaction repeats its parts for each further statement, so ApplyPart also skips what only a log entry
// needs: the restore window, the response and the idempotency key.
func (s *State) ApplyPart(index uint64, cmd *pb.Command) (*State, *Result) {
	tx, res := newTx(s, index, cmd), &Result{Index: index}
	response, err := tx.run(cmd)
	if err != nil {
		res.Code, res.Error = errorStatus(err)
		return s, res
	}
	tx.markReferenced()
	if tx.newCommit = tx.commits.WithDefinitions(tx.newCommit, cmd, s, &tx.State, tx.changes); tx.newCommit != nil {
		tx.finishCommit(response)
	}
	res.Changes = tx.changes
	next := tx.State // see Apply
	return &next, res
}

// Applied reports whether a recent command with an idempotency key succeeded, and at which index.
func (s *State) Applied(key string) (index uint64, ok bool) {
	a, ok := s.results.Get(key)
	return a.GetIndex(), ok && a.Code == 0
}

func errorStatus(err error) (uint32, string) {
	var e *api.Error
	if errors.As(err, &e) {
		return uint32(e.Code), e.Message
	}
	return http.StatusInternalServerError, err.Error()
}

// tx applies one command to a private copy of the state and collects the changes.
type tx struct {
	State
	limits    *pb.BufferLimits // see logEntry
	base      *State           // the state before the log entry
	cmd       *pb.Command
	changes   []*pb.Change
	before    []*pb.Segment
	newCommit *pb.Commit        // temporal commit being built, or nil
	own       map[uint32]uint64 // number of rows that this command has inserted, by table ID
	refers    []string          // tables referenced by foreign keys that the command defines
	lost      []string          // tables whose unique keys were changed or dropped
	replaced  []uint32          // existing objects whose dependencies have changed

	recorded map[tableBucket]*pb.TableCommit // indexes newCommit.Tables
}

func newTx(s *State, index uint64, cmd *pb.Command) *tx {
	t := &tx{State: *s, base: s, cmd: cmd, limits: cmd.GetBufferLimits()}
	t.Index = index
	t.observeVersion(cmd)
	return t
}

func (t *tx) run(cmd *pb.Command) (proto.Message, error) {
	if err := t.checkExpectations(cmd); err != nil {
		return nil, err
	}
	res, err := t.runBasic(cmd)
	if cmd.MissingOk && errors.Is(err, api.ErrNotFound) { // a deletion finds this out before it changes anything
		return nil, nil
	}
	return res, err
}

// runBasic dispatches the commands for instances, tables, segments, roles and settings.
func (t *tx) runBasic(cmd *pb.Command) (proto.Message, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_Bootstrap:
		return t.bootstrap(b.Bootstrap)
	case *pb.Command_PutInstance:
		return t.putInstance(b.PutInstance)
	case *pb.Command_RemoveInstance:
		return t.removeInstance(b.RemoveInstance)
	case *pb.Command_PutSchema:
		return t.putSchema(b.PutSchema)
	case *pb.Command_DeleteSchema:
		return t.deleteSchema(b.DeleteSchema)
	case *pb.Command_CreateTable:
		return t.createTable(b.CreateTable)
	case *pb.Command_UpdateTable:
		return t.updateTable(b.UpdateTable)
	case *pb.Command_ChangeTable:
		return t.changeTable(b.ChangeTable)
	case *pb.Command_Batch:
		return t.batch(b.Batch)
	case *pb.Command_DeleteTable:
		return t.deleteTable(b.DeleteTable)
	case *pb.Command_ProposePartitions:
		return t.proposePartitions(b.ProposePartitions)
	case *pb.Command_EndSegment:
		return t.endSegment(b.EndSegment)
	case *pb.Command_StopPartition:
		return t.stopPartition(b.StopPartition)
	case *pb.Command_ResumePartitions:
		return t.resumePartitions(b.ResumePartitions)
	case *pb.Command_PauseTable:
		return t.pauseTable(b.PauseTable)
	case *pb.Command_DisableTable:
		return t.disableTable(b.DisableTable)
	case *pb.Command_CommitSegments:
		return t.commitSegments(b.CommitSegments)
	case *pb.Command_MoveOffsets:
		return t.moveOffsets(b.MoveOffsets)
	case *pb.Command_PublishSegment:
		return t.publishSegment(b.PublishSegment)
	case *pb.Command_DurableSegment:
		return t.durableSegment(b.DurableSegment)
	case *pb.Command_AssignSegments:
		return t.assignSegments(b.AssignSegments)
	case *pb.Command_ServeSegments:
		return t.serveSegments(b.ServeSegments)
	case *pb.Command_DeleteSegments:
		return t.deleteSegments(b.DeleteSegments)
	case *pb.Command_PurgeSegments:
		return t.purgeSegments(b.PurgeSegments)
	case *pb.Command_PutUser:
		return t.putUser(b.PutUser)
	case *pb.Command_PutSetting:
		return t.putSetting(b.PutSetting)
	}
	return t.runLoad(cmd)
}

// runLoad dispatches the commands for batch loads.
func (t *tx) runLoad(cmd *pb.Command) (proto.Message, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_BeginLoad:
		return t.beginLoad(b.BeginLoad)
	case *pb.Command_ReserveUpload:
		return t.reserveUpload(b.ReserveUpload)
	case *pb.Command_StageSegment:
		return t.stageSegment(b.StageSegment)
	case *pb.Command_CommitLoad:
		return t.commitLoad(b.CommitLoad)
	case *pb.Command_AbortLoad:
		return t.abortLoad(b.AbortLoad)
	case *pb.Command_RevertLoad:
		return t.revertLoad(b.RevertLoad)
	case *pb.Command_MarkLoadsCleaned:
		return t.markLoadsCleaned(b.MarkLoadsCleaned)
	}
	return t.runJob(cmd)
}

// runJob dispatches the commands for jobs.
func (t *tx) runJob(cmd *pb.Command) (proto.Message, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_BeginJob:
		return t.beginJob(b.BeginJob)
	case *pb.Command_AdvanceJob:
		return t.work.AdvanceJob(t.entry(), b.AdvanceJob)
	case *pb.Command_SetJobStatus:
		return t.work.SetJobStatus(t.entry(), b.SetJobStatus)
	}
	return t.runTask(cmd)
}

// runTask dispatches the commands for background tasks.
func (t *tx) runTask(cmd *pb.Command) (proto.Message, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_BeginSwap:
		return t.beginSwap(b.BeginSwap)
	case *pb.Command_StageSwap:
		return t.stageSwap(b.StageSwap)
	case *pb.Command_BeginRewriteRound:
		return nil, t.beginRewriteRound(b.BeginRewriteRound)
	case *pb.Command_SwitchLayout:
		return nil, t.switchLayout(b.SwitchLayout)
	case *pb.Command_DeleteJobs:
		return nil, t.work.DeleteJobs(t.entry(), b.DeleteJobs)
	case *pb.Command_RecordRefresh:
		t.recordRefresh(b.RecordRefresh.TableId, b.RecordRefresh.Error)
		return nil, nil
	case *pb.Command_SetTaskWatermark:
		return nil, t.setWatermarks([]*pb.TaskWatermark{b.SetTaskWatermark})
	}
	return t.runPlacement(cmd)
}

// runPlacement runs placement, write, lock, SQL object, usage and audit commands.
func (t *tx) runPlacement(cmd *pb.Command) (proto.Message, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_UpdateInstances:
		return t.updateInstances(b.UpdateInstances)
	case *pb.Command_SetInstancePartitions:
		return t.setInstancePartitions(b.SetInstancePartitions)
	case *pb.Command_MoveBoundary:
		return t.moveBoundary(b.MoveBoundary)
	case *pb.Command_CommitWrites:
		return nil, t.commitWrites(b.CommitWrites)
	case *pb.Command_ValidateReads:
		return nil, t.validateReads(b.ValidateReads)
	case *pb.Command_UpdateLocks:
		return t.updateLocks(b.UpdateLocks)
	case *pb.Command_MoveInlineBlocks:
		t.moveInlineBlocks(b.MoveInlineBlocks)
		return nil, nil
	case *pb.Command_LogRejected:
		return nil, t.logRejected(b.LogRejected)
	case *pb.Command_RenewUploads:
		t.uploads.Renew(t.entry(), t.ClusterID, b.RenewUploads)
		return nil, nil
	case *pb.Command_ExpireUploads:
		t.uploads.Expire(b.ExpireUploads)
		return nil, nil
	case *pb.Command_ForgetFiles:
		t.window.Forget(b.ForgetFiles)
		return nil, nil
	case *pb.Command_ArchiveCommits:
		return t.commits.Archive(t.entry(), b.ArchiveCommits)
	case *pb.Command_PutObject:
		return t.putObject(b.PutObject)
	case *pb.Command_DeleteObject:
		return t.objects.Delete(t.entry(), b.DeleteObject)
	case *pb.Command_AllocateSequence:
		return t.allocateSequenceValues(b.AllocateSequence)
	case *pb.Command_RecordUsage:
		return nil, t.usage.Record(t.entry(), b.RecordUsage)
	case *pb.Command_RecordAudit:
		return nil, t.audit.Record(t.entry(), b.RecordAudit)
	case *pb.Command_MaintainAudit:
		return nil, t.audit.Maintain(b.MaintainAudit)
	}
	return t.runManifest(cmd)
}

// runManifest dispatches the commands for backups, clones, branches and dropped tables.
func (t *tx) runManifest(cmd *pb.Command) (proto.Message, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_SealTable:
		return t.sealTable(b.SealTable)
	case *pb.Command_PutBackup:
		return nil, t.putBackup(b.PutBackup)
	case *pb.Command_DeleteBackup:
		return nil, t.deleteBackup(b.DeleteBackup)
	case *pb.Command_AdoptManifest:
		return nil, t.adoptManifest(b.AdoptManifest)
	case *pb.Command_UndropTable:
		return nil, t.undropTable(b.UndropTable)
	case *pb.Command_PurgeDroppedTables:
		for _, id := range b.PurgeDroppedTables.TableIds {
			t.purgeDropped(id)
		}
		return nil, nil
	case *pb.Command_PutPart:
		return nil, t.parts.Put(t.entry(), b.PutPart)
	case *pb.Command_JoinParts:
		return t.joinParts(b.JoinParts)
	}
	return nil, api.Errorf(http.StatusUnprocessableEntity, "unknown command type")
}

// joinParts reassembles and applies a command that was split across several log entries. If the
// command is rejected, its parts remain in the state, because their removal is rolled back too.
func (t *tx) joinParts(c *pb.JoinParts) (proto.Message, error) {
	whole, err := t.parts.Join(t.entry(), c)
	if whole == nil {
		return nil, err
	}
	outer := t.cmd
	t.cmd = whole
	defer func() { t.cmd = outer }()
	return t.run(whole)
}

// entry describes the current log entry to the state's subcomponents, such as jobs and locks, so
// that they can apply the command and emit changes.
func (t *tx) entry() logEntry {
	return logEntry{Index: t.Index, Command: t.cmd, Limits: t.limits, Emit: t.changed}
}

func (t *tx) changed(c *pb.Change) {
	if !t.ofDroppedTable(c) {
		t.segmentChanged(c, nil)
	}
}

func (t *tx) segmentChanged(c *pb.Change, before *pb.Segment) {
	t.changes, t.before = append(t.changes, c), append(t.before, before)
}

// putTable stores a table without notifying watchers.
func (s *State) putTable(v *pb.Table) {
	s.liveViews.Delete(liveViewKey(s.Table(v.GetId())))
	s.tables.Set(key32(v.GetId()), v)
	if v.GetView().GetBaseTable() != 0 {
		s.liveViews.Set(liveViewKey(v), v.Id)
	}
}

func (t *tx) setTable(v *pb.Table) {
	t.putTable(v)
	t.changed(&pb.Change{Entity: &pb.Change_Table{Table: v}})
}

func (t *tx) setSegment(v *pb.Segment) {
	before := t.Segment(v.Name)
	if v.Uri != before.GetUri() {
		t.window.Reuse(v.Uri)
	}
	t.totals.Update(before, v)
	t.segments.Set(v)
	t.segmentChanged(&pb.Change{Entity: &pb.Change_Segment{Segment: v}}, before)
}

func (t *tx) dropSegment(v *pb.Segment) {
	t.removeSegment(v)
	t.releaseBlocks(v)
}

// removeSegment is like dropSegment, but keeps the segment's write blocks.
func (t *tx) removeSegment(v *pb.Segment) {
	t.expireSnapshotsOf(v)
	t.forgetSegment(v)
}

// forgetSegment is like removeSegment for a segment that no snapshot needs.
func (t *tx) forgetSegment(v *pb.Segment) {
	t.totals.Update(t.Segment(v.Name), nil)
	t.segments.Delete(v)
	if v = t.releaseFile(v); v.Uri != "" {
		t.deleted.Set(v.Name, v)
		t.window.Release(t.entry(), v.TableId, v.Uri)
	}
	t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Segment{Segment: v}})
}

func (t *tx) setPartition(v *pb.Partition) {
	t.partitions.Set(partitionKey(v.TableId, v.Id), v)
	t.changed(&pb.Change{Entity: &pb.Change_Partition{Partition: v}})
}

func (t *tx) setSchema(v *pb.Schema) {
	t.schemas.Set(v.Name, v)
	t.changed(&pb.Change{Entity: &pb.Change_Schema{Schema: v}})
}

func (t *tx) setInstance(v *pb.Instance) {
	t.instances.Set(v.Id, v)
	t.changed(&pb.Change{Entity: &pb.Change_Instance{Instance: v}})
}

func fenced(format string, args ...any) error {
	return api.Errorf(http.StatusPreconditionFailed, format, args...)
}

// clone copies a protobuf message. Messages are shared between states, so a command must clone one
// before modifying it.
func clone[M proto.Message](m M) M { return proto.Clone(m).(M) }

// CommandVersion returns the highest version of any command that has been applied. Every node of
// the cluster must support that version.
func (s *State) CommandVersion() uint32 { return max(s.version, 1) }

// observeVersion tracks the highest command version, which becomes the snapshot version.
func (s *State) observeVersion(cmd *pb.Command) {
	if cmd.Version > s.version {
		s.version, s.release = cmd.Version, cmd.Release
	}
}
