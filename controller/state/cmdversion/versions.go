// Package cmdversion versions the commands of the replicated log. A proposer stamps each command
// with a version that all voters support, and the state machine applies the semantics of that
// version, so that controllers of different releases compute the same state.
package cmdversion

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/internal/security/audit"
)

// WithStreams is the command version that records the identity of a consumed stream, so that a
// re-created topic can be detected.
const WithStreams = 2

// WithReplicas is the version that distinguishes assigned from serving replicas.
const WithReplicas = 3

// WithHorizons is the version that adds history expiry for temporal tables.
const WithHorizons = 4

// WithIngestion is the version that stores the ingestion config with old schema versions.
const WithIngestion = 5

// WithUsage is the version that adds usage metering.
const WithUsage = 5

// WithBackups is the version that adds backups, shared files and segment encryption metadata.
const WithBackups = 5

// WithEncryption is the version that adds client-side encryption and locks tables whose keys are
// unavailable.
const WithEncryption = 6

// WithAncestors is the command version that allows backups and clones of temporal and hybrid tables
// (see Table.Ancestors), and commands that span several log entries.
const WithAncestors = 6

// WithAudit is the version that adds the audit log and per-user usage.
const WithAudit = 6

// WithContinueOnError is the version that adds Table.LenientFrom, which supports the
// continueOnError ingestion setting.
const WithContinueOnError = 6

// WithBackfill is the version that allows batch loads into tables that consume a stream.
const WithBackfill = 6

// WithPrivileges is the version in which users are roles, and objects have owners, grants and policies.
const WithPrivileges = 6

// WithErasure is the command version that adds:
//   - purging rows from upsert tables;
//   - wipe jobs, which erase leftover copies of purged rows from shared files;
//   - logical tables;
//   - the rule that the last administrator must keep a password.
const WithErasure = 7

// WithLateRows is the version in which servers can mark superseded rows of upsert and dedup tables
// as deleted.
const WithLateRows = 8

// WithDefinitions is the version in which the commit hash chain of temporal tables also covers
// catalog definitions.
const WithDefinitions = 8

// WithBuckets is the command version that lets a table spread its SQL writes over several
// partitions, called buckets.
const WithBuckets = 8

// WithSealedHybrids is the version in which a table with unsealed SQL writes cannot become hybrid.
const WithSealedHybrids = 8

// WithLocks is the version that adds locks and the validation of serializable transactions.
const WithLocks = 8

// WithRequestKeys is the version that adds client-supplied idempotency keys to commits.
const WithRequestKeys = 8

// WithCommitKeys is the version that detects conflicts on temporal tables per key.
const WithCommitKeys = 8

// WithLoadAborts is the version in which a schema change that was validated against all existing
// rows aborts the table's open batch loads.
const WithLoadAborts = 8

// WithIdempotentExpiry is the version in which retention skips a segment that is already retired,
// instead of dropping it while snapshots may still read it.
const WithIdempotentExpiry = 8

// WithUnnestedRereads is the version in which re-ingesting part of a stream reserves enough row
// sequence numbers for records that are unnested into several rows.
const WithUnnestedRereads = 8

// WithRecordFormats is the version whose servers read Glue and compressed records, resolve Avro
// schemas, store unknown fields, ingest jsonb from any stream and keep the whitespace in json.
const WithRecordFormats = 8

// commands maps each command to the version that introduced it, followed by the versions that
// changed its semantics. All changes within one release share a version.
//
// A new command needs only a line here: the leader rejects it until all voters support it. To
// change a command's semantics, append a version and branch on Command.Version, because the log may
// hold both kinds.
var commands = map[protoreflect.Name][]uint32{
	"bootstrap":          {1},
	"put_instance":       {1},
	"remove_instance":    {1},
	"put_schema":         {1, WithReplicas},
	"delete_schema":      {1},
	"create_table":       {1, WithReplicas, WithSealedHybrids},
	"update_table":       {1, WithReplicas},
	"change_table":       {WithReplicas, WithLoadAborts},
	"batch":              {WithReplicas},
	"delete_table":       {1},
	"propose_partitions": {1, WithReplicas},
	"end_segment":        {1, WithStreams, WithReplicas, WithHorizons, WithUnnestedRereads},
	"stop_partition":     {WithStreams, WithReplicas},
	"resume_partitions":  {WithStreams},
	"pause_table":        {WithReplicas},
	"disable_table":      {WithReplicas},
	"commit_segments":    {WithReplicas},
	"move_offsets":       {WithReplicas},
	"serve_segments":     {WithReplicas},
	"begin_job":          {WithReplicas},
	"advance_job":        {WithReplicas},
	"steer_job":          {WithReplicas},
	"tune_instances":     {WithReplicas},
	"divide_instances":   {WithReplicas},
	"begin_swap":         {WithReplicas},
	"stage_swap":         {WithReplicas, WithHorizons},
	"mark_task":          {WithReplicas},
	"forget_jobs":        {WithReplicas},
	"move_boundary":      {WithReplicas},
	"publish_segment":    {1},
	"durable_segment":    {1},
	"assign_segments":    {1},
	"delete_segments":    {1, WithIdempotentExpiry},
	"purge_segments":     {1},
	// Version 2 requires that one administrator remains. WithErasure also requires that this
	// administrator has a password.
	"put_user":        {1, 2, WithErasure},
	"put_setting":     {1},
	"begin_load":      {1},
	"stage_segment":   {1},
	"commit_load":     {1, WithErasure, WithUnnestedRereads},
	"abort_load":      {1},
	"revert_load":     {WithReplicas},
	"commit_writes":   {WithReplicas, WithHorizons, WithLateRows},
	"keep_writes":     {WithReplicas},
	"archive_commits": {WithHorizons},
	"tidy_loads":      {1},
	"put_object":      {WithReplicas},
	"delete_object":   {WithReplicas},
	"draw_numbers":    {WithReplicas},
	"record_usage":    {WithUsage},
	"seal_table":      {WithBackups, WithAncestors},
	"record_audit":    {WithAudit},
	"tend_audit":      {WithAudit},
	"put_backup":      {WithBackups},
	"delete_backup":   {WithBackups},
	"adopt_manifest":  {WithBackups},
	"put_part":        {WithAncestors},
	"join_parts":      {WithAncestors},
	"validate_reads":  {WithLocks},
	"update_locks":    {WithLocks},
}

// fields lists the protobuf fields that were added to a message after its release. The value is the
// command version required to set the field. It is 0 if Apply stores the field without interpreting
// it, because older voters preserve unknown fields.
var fields = map[protoreflect.FullName]uint32{
	"alluvium.v1.Command.owner":                    WithPrivileges,
	"alluvium.v1.Manifest.guarded":                 WithPrivileges,
	"alluvium.v1.PutUser.checked":                  WithPrivileges,
	"alluvium.v1.PutUser.before":                   WithPrivileges,
	"alluvium.v1.User.limited":                     WithPrivileges,
	"alluvium.v1.User.no_login":                    WithPrivileges,
	"alluvium.v1.User.no_inherit":                  WithPrivileges,
	"alluvium.v1.User.create_roles":                WithPrivileges,
	"alluvium.v1.User.bypass_row_security":         WithPrivileges,
	"alluvium.v1.User.valid_until_micros":          WithPrivileges,
	"alluvium.v1.User.member_of":                   WithPrivileges,
	"alluvium.v1.User.attributes":                  WithPrivileges,
	"alluvium.v1.Assignment.leaving":               WithReplicas,
	"alluvium.v1.Assignment.shown_rows":            2,
	"alluvium.v1.BeginLoad.again":                  2,
	"alluvium.v1.BeginLoad.files":                  2,
	"alluvium.v1.BeginLoad.announced":              WithReplicas,
	"alluvium.v1.BeginLoad.replaces":               WithReplicas,
	"alluvium.v1.Load.announced":                   WithReplicas,
	"alluvium.v1.ChangeTable.new_ingestion":        WithIngestion,
	"alluvium.v1.Schema.config_json":               WithIngestion,
	"alluvium.v1.Change.hidden":                    0,
	"alluvium.v1.SnapshotRecord.entry":             0,
	"alluvium.v1.Change.job":                       0,
	"alluvium.v1.Change.setting":                   0,
	"alluvium.v1.Change.object":                    WithReplicas,
	"alluvium.v1.Change.history":                   WithReplicas,
	"alluvium.v1.Change.table_version":             WithReplicas,
	"alluvium.v1.Change.write_block":               WithReplicas,
	"alluvium.v1.Change.commit":                    WithReplicas,
	"alluvium.v1.Change.commit_run":                WithHorizons,
	"alluvium.v1.SnapshotRecord.commit_records":    WithHorizons,
	"alluvium.v1.SnapshotRecord.usage":             WithUsage,
	"alluvium.v1.SnapshotRecord.usage_mark":        WithUsage,
	"alluvium.v1.Commit.streamed":                  0,
	"alluvium.v1.FedPartition.last_row_bucket":     0,
	"alluvium.v1.CommitWrites.combine":             0,
	"alluvium.v1.FedPartition.moves":               0,
	"alluvium.v1.TableCommit.removal":              0,
	"alluvium.v1.CommitMark.erased":                0,
	"alluvium.v1.Command.release":                  0,
	"alluvium.v1.Command.user":                     0,
	"alluvium.v1.DeleteSegments.lost":              WithStreams,
	"alluvium.v1.DeleteSegments.keep":              WithReplicas,
	"alluvium.v1.DeleteTable.type":                 WithReplicas,
	"alluvium.v1.EndSegmentRequest.end_mark":       WithStreams,
	"alluvium.v1.EndSegmentRequest.new_generation": WithStreams,
	"alluvium.v1.EndSegmentRequest.stream":         WithStreams,
	"alluvium.v1.Gap.generation":                   WithStreams,
	"alluvium.v1.Gap.reason":                       0,
	"alluvium.v1.Instance.command_version":         0,
	"alluvium.v1.Instance.draining":                WithReplicas,
	"alluvium.v1.Instance.fragment_version":        0,
	"alluvium.v1.Instance.kernels":                 0,
	"alluvium.v1.Instance.pool_set":                WithReplicas,
	"alluvium.v1.Instance.processor":               0,
	"alluvium.v1.Instance.pool":                    0,
	"alluvium.v1.Instance.removed":                 WithReplicas,
	"alluvium.v1.Instance.starting":                0,
	"alluvium.v1.Instance.tags_set":                WithReplicas,
	"alluvium.v1.Load.again":                       2,
	"alluvium.v1.Load.files":                       2,
	"alluvium.v1.Load.ranges":                      WithReplicas,
	"alluvium.v1.Load.built":                       WithReplicas,
	"alluvium.v1.Load.job":                         WithReplicas,
	"alluvium.v1.Load.marks":                       WithReplicas,
	"alluvium.v1.Load.reads":                       WithReplicas,
	"alluvium.v1.Load.replaces":                    WithReplicas,
	"alluvium.v1.Load.result":                      WithReplicas,
	"alluvium.v1.Load.unit":                        WithReplicas,
	"alluvium.v1.Load.worker":                      WithReplicas,
	"alluvium.v1.Partition.end":                    WithStreams,
	"alluvium.v1.Partition.generation":             WithStreams,
	"alluvium.v1.Partition.resume":                 WithStreams,
	"alluvium.v1.Partition.stop":                   WithStreams,
	"alluvium.v1.Partition.stream":                 WithStreams,
	"alluvium.v1.Partition.keys_from":              WithReplicas,
	"alluvium.v1.Partition.keys_kept":              WithReplicas,
	"alluvium.v1.SnapshotRecord.written_keys":      WithReplicas,
	"alluvium.v1.Partition.written":                WithReplicas,
	"alluvium.v1.Partition.held_bytes":             WithReplicas,
	"alluvium.v1.Partition.held_from":              WithReplicas,
	"alluvium.v1.Partition.kept":                   WithReplicas,
	"alluvium.v1.Partition.fed":                    WithReplicas,
	"alluvium.v1.PartitionStop.instance":           WithReplicas,
	"alluvium.v1.PublishSegmentRequest.records":    WithReplicas,
	"alluvium.v1.PublishSegmentRequest.rejected":   WithReplicas,
	"alluvium.v1.PublishSegmentRequest.rows":       WithReplicas,
	"alluvium.v1.Schema.column_ids":                WithReplicas,
	"alluvium.v1.Segment.commit_jobs":              WithReplicas,
	"alluvium.v1.Segment.generation":               WithStreams,
	"alluvium.v1.Segment.last_sequence":            WithReplicas,
	"alluvium.v1.Segment.leaving":                  WithReplicas,
	"alluvium.v1.Segment.dead":                     WithReplicas,
	"alluvium.v1.Segment.visible_index":            WithReplicas,
	"alluvium.v1.Segment.retired_index":            WithReplicas,
	"alluvium.v1.Segment.retired_written":          WithReplicas,
	"alluvium.v1.Segment.merge_level":              WithReplicas,
	"alluvium.v1.Segment.origins":                  WithReplicas,
	"alluvium.v1.Segment.purged":                   WithReplicas,
	"alluvium.v1.Segment.reread":                   WithReplicas,
	"alluvium.v1.Segment.rereads":                  WithReplicas,
	"alluvium.v1.Segment.rolled_up":                WithReplicas,
	"alluvium.v1.Segment.serving":                  WithReplicas,
	"alluvium.v1.Segment.shown_rows":               2,
	"alluvium.v1.Segment.start_mark":               WithStreams,
	"alluvium.v1.Segment.stream":                   WithStreams,
	"alluvium.v1.SnapshotHeader.release":           0,
	"alluvium.v1.SnapshotHeader.after":             0,
	"alluvium.v1.SnapshotRecord.writer":            WithReplicas,
	"alluvium.v1.Table.boundary":                   WithReplicas,
	"alluvium.v1.Table.disabled":                   WithReplicas,
	"alluvium.v1.Table.instance_partitions":        WithReplicas,
	"alluvium.v1.Table.pause":                      WithReplicas,
	"alluvium.v1.Table.pending":                    WithReplicas,
	"alluvium.v1.Table.secrets":                    2,
	"alluvium.v1.Table.task_marks":                 WithReplicas,
	"alluvium.v1.Table.temporal":                   WithReplicas,
	"alluvium.v1.Table.horizon":                    WithHorizons,
	"alluvium.v1.TableWrites.horizon":              WithHorizons,
	"alluvium.v1.Table.referred_index":             WithReplicas,
	"alluvium.v1.Table.keys":                       WithReplicas,
	"alluvium.v1.PutSchema.keys":                   WithReplicas,
	"alluvium.v1.UpdateTable.keys":                 WithReplicas,
	"alluvium.v1.UpdateTable.secrets":              2,

	"alluvium.v1.Instance.cluster_key":               0,
	"alluvium.v1.Segment.encrypted_by":               0,
	"alluvium.v1.DurableSegmentRequest.encrypted_by": WithEncryption,
	"alluvium.v1.DisableTable.key":                   WithEncryption,
	"alluvium.v1.DisableTable.key_state":             WithEncryption,
	"alluvium.v1.TablePause.key":                     WithEncryption,
	"alluvium.v1.TablePause.key_state":               WithEncryption,

	"alluvium.v1.Instance.audits":                 0,
	"alluvium.v1.SnapshotRecord.audit_block":      WithAudit,
	"alluvium.v1.SnapshotRecord.audit_head":       WithAudit,
	"alluvium.v1.SnapshotRecord.audit_mark":       WithAudit,
	"alluvium.v1.UsageCounts.answer_bytes":        WithAudit,
	"alluvium.v1.UsageCounts.memory_byte_seconds": WithAudit,
	"alluvium.v1.UsageRow.roles":                  WithAudit,
	"alluvium.v1.UsageRow.user":                   WithAudit,

	"alluvium.v1.DurableSegmentRequest.encryption": WithBackups,
	"alluvium.v1.DurableSegmentRequest.kms_key":    WithBackups,
	"alluvium.v1.Segment.encryption":               0,
	"alluvium.v1.Segment.kms_key":                  0,
	"alluvium.v1.Segment.file_of":                  WithBackups,
	"alluvium.v1.SnapshotRecord.backup":            WithBackups,
	"alluvium.v1.Table.lenient_from":               WithContinueOnError,
	"alluvium.v1.CreateTable.lenient":              WithContinueOnError,
	"alluvium.v1.ChangeTable.lenient":              WithContinueOnError,
	"alluvium.v1.BeginLoad.beside_stream":          WithBackfill,
	"alluvium.v1.Table.lineage":                    WithBackups,

	"alluvium.v1.Backup.offline_lineage": WithAncestors,
	"alluvium.v1.Manifest.offline":       WithAncestors,
	"alluvium.v1.SnapshotRecord.part":    WithAncestors,
	"alluvium.v1.Table.ancestors":        WithAncestors,

	"alluvium.v1.Partition.purged_index":       WithErasure,
	"alluvium.v1.Partition.staged_from_micros": WithErasure,

	// key_hashes and read_keys need no minimum version, because the commit_writes command ignores
	// them unless its version is at least WithCommitKeys.
	"alluvium.v1.WriteBlock.key_hashes":      0,
	"alluvium.v1.CommitInfo.read_keys":       0,
	"alluvium.v1.SnapshotRecord.commit_keys": WithCommitKeys,

	"alluvium.v1.Table.last_bucket": WithBuckets,
	"alluvium.v1.WriteBlock.bucket": WithBuckets,

	"alluvium.v1.Table.verbatim_json": WithRecordFormats,

	"alluvium.v1.SnapshotRecord.lock_lease": WithLocks,
	"alluvium.v1.CommitWrites.lock_owner":   WithLocks,

	"alluvium.v1.Commit.definitions":    WithDefinitions,
	"alluvium.v1.CommitRun.definitions": WithDefinitions,
	"alluvium.v1.Removal.remainders":    WithDefinitions,

	"alluvium.v1.SnapshotRecord.request_key": WithRequestKeys,
	"alluvium.v1.CommitWrites.request":       WithRequestKeys,
}

// OldestPeer is the command version of the previous release, the oldest that may run in the same
// cluster. Log entries and snapshots of all earlier versions remain readable.
const OldestPeer = 7

// knownCap lowers Newest, so that tests can build an older release:
// -ldflags "-X github.com/alluviumdb/alluvium/controller/state/cmdversion.knownCap=7".
var knownCap string

// Newest is the newest version of commands that this program knows.
var Newest = newestVersion()

func newestVersion() uint32 {
	newest := uint32(1)
	for _, versions := range commands {
		newest = max(newest, versions[len(versions)-1])
	}
	for _, v := range fields {
		newest = max(newest, v)
	}
	if limit, err := strconv.ParseUint(knownCap, 10, 32); err == nil {
		newest = min(newest, uint32(limit))
	}
	return newest
}

// Kind returns the name of a command's type, e.g. "put_setting", for metrics, logs and messages.
func Kind(cmd *pb.Command) string {
	m := cmd.ProtoReflect()
	if f := m.WhichOneof(m.Descriptor().Oneofs().ByName("body")); f != nil {
		return string(f.Name())
	}
	return "unknown"
}

// Set sets cmd.Version, given that all voters support versions up to level. It returns
// false, with cmd.Version set to the required version, if level is too low.
func Set(cmd *pb.Command, level uint32) bool {
	cmd.Version = 1
	for i, v := range commands[protoreflect.Name(Kind(cmd))] {
		if i == 0 || v <= level {
			cmd.Version = v
		}
	}
	cmd.Version = max(cmd.Version, versionForFields(cmd.ProtoReflect()), versionForValues(cmd))
	for _, part := range cmd.GetBatch().GetCommands() {
		Set(part, level)
		cmd.Version = max(cmd.Version, part.Version)
	}
	return cmd.Version <= level
}

// versionForValues returns the version required by specific field values in cmd.
func versionForValues(cmd *pb.Command) uint32 {
	if whole := cmd.GetJoinParts(); whole != nil {
		return whole.Version
	}
	// Enabling auditing makes nodes propose record_audit commands, which every voter must support.
	if strings.HasPrefix(cmd.GetPutSetting().GetKey(), audit.SettingPrefix) {
		return WithAudit
	}
	if cmd.GetBeginJob().GetJob().GetKind() == clusterstate.JobWipe {
		return WithErasure
	}
	if access.IsACLOrPolicy(cmd.GetPutObject().GetObject()) {
		return WithPrivileges
	}
	if slices.ContainsFunc(cmd.GetResumePartitions().GetPartitions(), schema.IsWritePartition) {
		// Resuming a stopped partition that receives SQL writes discards committed rows. Older
		// command versions support resuming only stream partitions.
		return WithHorizons
	}
	for _, w := range cmd.GetCommitWrites().GetTables() {
		if w.Truncate && w.Rollback > 0 { // TRUNCATE of a temporal table
			return WithHorizons
		}
	}
	return 0
}

// versionForFields returns the highest version that the set fields of m require, recursively.
func versionForFields(m protoreflect.Message) uint32 {
	need := uint32(0)
	if !versioned()[m.Descriptor().FullName()] {
		return need
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		need = max(need, fields[f.FullName()])
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				need = max(need, versionForFields(v.List().Get(i).Message()))
			}
		default:
			need = max(need, versionForFields(v.Message()))
		}
		return true
	})
	return need
}

// versioned is the set of message types that contain a versioned field at any depth. Skipping the
// others avoids most of the reflection cost for commits of many small writes.
var versioned = sync.OnceValue(findVersioned)

func findVersioned() map[protoreflect.FullName]bool {
	var all []protoreflect.MessageDescriptor
	seen := map[protoreflect.FullName]bool{}
	var visit func(protoreflect.MessageDescriptor)
	visit = func(m protoreflect.MessageDescriptor) {
		if m == nil || seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		all = append(all, m)
		for i := range m.Fields().Len() {
			visit(m.Fields().Get(i).Message())
		}
	}
	visit((&pb.Command{}).ProtoReflect().Descriptor())
	out := map[protoreflect.FullName]bool{}
	for more := true; more; { // iterate to a fixed point, because messages are recursive
		more = false
		for _, m := range all {
			for i := range m.Fields().Len() {
				f := m.Fields().Get(i)
				if !out[m.FullName()] && (fields[f.FullName()] > 0 || f.Message() != nil && out[f.Message().FullName()]) {
					out[m.FullName()], more = true, true
				}
			}
		}
	}
	return out
}

// NewerError indicates that a log entry or snapshot requires a newer release.
type NewerError struct {
	// Index is the log index of the entry or snapshot.
	Index uint64
	// Needs is the required command version, or 0 if unknown.
	Needs uint32
	// Release is the release that proposed the command, or "" if unknown.
	Release string
}

func (e *NewerError) Error() string {
	release := "a newer release"
	if e.Release != "" {
		release = "release " + e.Release + " or later"
	}
	return fmt.Sprintf("cluster log entry %d requires %s (command version %d; this binary supports %d): upgrade this controller",
		e.Index, release, e.Needs, Newest)
}

// Check returns a *NewerError if cmd, or any part of a batch, requires a newer release.
func Check(index uint64, cmd *pb.Command) error {
	if isNewer(cmd) {
		return &NewerError{Index: index, Needs: cmd.Version, Release: cmd.Release}
	}
	return nil
}

func isNewer(cmd *pb.Command) bool {
	unknownKind := cmd.Body == nil && len(cmd.ProtoReflect().GetUnknown()) > 0
	return cmd.Version > Newest || unknownKind || slices.ContainsFunc(cmd.GetBatch().GetCommands(), isNewer)
}
