package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/audit"
)

// withStreams is the command version that adds stream identities.
const withStreams = 2

// withReplicas is the version that distinguishes assigned from serving replicas.
const withReplicas = 3

// withHorizons is the version that adds history expiry for temporal tables.
const withHorizons = 4

// withIngestion is the version that stores the ingestion config with old schema versions.
const withIngestion = 5

// withUsage is the version that adds usage metering.
const withUsage = 5

// withBackups is the version that adds backups, shared files and segment encryption metadata.
const withBackups = 5

// withEncryption is the version that adds client-side encryption and locks tables whose keys are
// unavailable.
const withEncryption = 6

// WithAncestors is the version that adds manifests of temporal and hybrid tables, and multipart
// commands.
const WithAncestors = 6

// withAudit is the version that adds the audit log and per-user usage.
const withAudit = 6

// withContinueOnError is the version that adds Table.LenientFrom.
const withContinueOnError = 6

// withBackfill is the version in which tables with a stream take batch loads.
const withBackfill = 6

// WithPrivileges is the version in which users are roles, and objects have owners, grants and policies.
const WithPrivileges = 6

// WithPrivacy is the version that supports privacyConfigs. Older releases would store the values
// unprotected.
const WithPrivacy = 6

// WithErasure is the version that adds purges of upsert tables, wiping of shared files and logical
// tables, and requires the last administrator to keep a password.
const WithErasure = 7

// withLateRows is the version in which servers record the late rows of upsert and dedup tables.
const withLateRows = 8

// withLocks is the version that adds locks and the validation of serializable transactions.
const withLocks = 8

// withLoadAborts is the version in which a schema change that depends on all rows aborts open loads.
const withLoadAborts = 8

// withIdempotentExpiry is the version in which retention leaves a retired segment to snapshots.
const withIdempotentExpiry = 8

// withUnnestedRereads is the version in which a reread allows for several rows per record.
const withUnnestedRereads = 8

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
	"put_schema":         {1, withReplicas},
	"delete_schema":      {1},
	"create_table":       {1, withReplicas},
	"update_table":       {1, withReplicas},
	"change_table":       {withReplicas, withLoadAborts},
	"batch":              {withReplicas},
	"delete_table":       {1},
	"propose_partitions": {1, withReplicas},
	"end_segment":        {1, withStreams, withReplicas, withHorizons, withUnnestedRereads},
	"stop_partition":     {withStreams, withReplicas},
	"resume_partitions":  {withStreams},
	"pause_table":        {withReplicas},
	"disable_table":      {withReplicas},
	"commit_segments":    {withReplicas},
	"move_offsets":       {withReplicas},
	"serve_segments":     {withReplicas},
	"begin_job":          {withReplicas},
	"advance_job":        {withReplicas},
	"steer_job":          {withReplicas},
	"tune_instances":     {withReplicas},
	"divide_instances":   {withReplicas},
	"begin_swap":         {withReplicas},
	"stage_swap":         {withReplicas, withHorizons},
	"mark_task":          {withReplicas},
	"forget_jobs":        {withReplicas},
	"move_boundary":      {withReplicas},
	"publish_segment":    {1},
	"durable_segment":    {1},
	"assign_segments":    {1},
	"delete_segments":    {1, withIdempotentExpiry},
	"purge_segments":     {1},
	"put_user":           {1, 2, WithErasure}, // 2 keeps one administrator; WithErasure also its password
	"put_setting":        {1},
	"begin_load":         {1},
	"stage_segment":      {1},
	"commit_load":        {1, WithErasure, withUnnestedRereads},
	"abort_load":         {1},
	"revert_load":        {withReplicas},
	"commit_writes":      {withReplicas, withHorizons, withLateRows},
	"keep_writes":        {withReplicas},
	"archive_commits":    {withHorizons},
	"tidy_loads":         {1},
	"put_object":         {withReplicas},
	"delete_object":      {withReplicas},
	"draw_numbers":       {withReplicas},
	"record_usage":       {withUsage},
	"seal_table":         {withBackups, WithAncestors},
	"record_audit":       {withAudit},
	"tend_audit":         {withAudit},
	"put_backup":         {withBackups},
	"delete_backup":      {withBackups},
	"adopt_manifest":     {withBackups},
	"put_part":           {WithAncestors},
	"join_parts":         {WithAncestors},
	"validate_reads":     {withLocks},
	"update_locks":       {withLocks},
}

// fields maps each field added to a released message to the version that a command needs if the
// field is set. 0 marks fields that Apply stores without interpreting, which older voters preserve
// too.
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
	"alluvium.v1.Assignment.leaving":               withReplicas,
	"alluvium.v1.Assignment.shown_rows":            2,
	"alluvium.v1.BeginLoad.again":                  2,
	"alluvium.v1.BeginLoad.files":                  2,
	"alluvium.v1.BeginLoad.announced":              withReplicas,
	"alluvium.v1.BeginLoad.replaces":               withReplicas,
	"alluvium.v1.Load.announced":                   withReplicas,
	"alluvium.v1.ChangeTable.new_ingestion":        withIngestion,
	"alluvium.v1.Schema.config_json":               withIngestion,
	"alluvium.v1.Change.hidden":                    0,
	"alluvium.v1.SnapshotRecord.entry":             0,
	"alluvium.v1.Change.job":                       0,
	"alluvium.v1.Change.setting":                   0,
	"alluvium.v1.Change.object":                    withReplicas,
	"alluvium.v1.Change.history":                   withReplicas,
	"alluvium.v1.Change.table_version":             withReplicas,
	"alluvium.v1.Change.write_block":               withReplicas,
	"alluvium.v1.Change.commit":                    withReplicas,
	"alluvium.v1.Change.commit_run":                withHorizons,
	"alluvium.v1.SnapshotRecord.commit_records":    withHorizons,
	"alluvium.v1.SnapshotRecord.usage":             withUsage,
	"alluvium.v1.SnapshotRecord.usage_mark":        withUsage,
	"alluvium.v1.Commit.streamed":                  0,
	"alluvium.v1.FedPartition.moves":               0,
	"alluvium.v1.TableCommit.removal":              0,
	"alluvium.v1.CommitMark.erased":                0,
	"alluvium.v1.Command.release":                  0,
	"alluvium.v1.Command.user":                     0,
	"alluvium.v1.DeleteSegments.lost":              withStreams,
	"alluvium.v1.DeleteSegments.keep":              withReplicas,
	"alluvium.v1.DeleteTable.type":                 withReplicas,
	"alluvium.v1.EndSegmentRequest.end_mark":       withStreams,
	"alluvium.v1.EndSegmentRequest.new_generation": withStreams,
	"alluvium.v1.EndSegmentRequest.stream":         withStreams,
	"alluvium.v1.Gap.generation":                   withStreams,
	"alluvium.v1.Gap.reason":                       0,
	"alluvium.v1.Instance.command_version":         0,
	"alluvium.v1.Instance.draining":                withReplicas,
	"alluvium.v1.Instance.fragment_version":        0,
	"alluvium.v1.Instance.kernels":                 0,
	"alluvium.v1.Instance.pool_set":                withReplicas,
	"alluvium.v1.Instance.processor":               0,
	"alluvium.v1.Instance.pool":                    0,
	"alluvium.v1.Instance.removed":                 withReplicas,
	"alluvium.v1.Instance.segment_format":          0,
	"alluvium.v1.Instance.starting":                0,
	"alluvium.v1.Instance.tags_set":                withReplicas,
	"alluvium.v1.Load.again":                       2,
	"alluvium.v1.Load.files":                       2,
	"alluvium.v1.Load.ranges":                      withReplicas,
	"alluvium.v1.Load.built":                       withReplicas,
	"alluvium.v1.Load.job":                         withReplicas,
	"alluvium.v1.Load.marks":                       withReplicas,
	"alluvium.v1.Load.reads":                       withReplicas,
	"alluvium.v1.Load.replaces":                    withReplicas,
	"alluvium.v1.Load.result":                      withReplicas,
	"alluvium.v1.Load.unit":                        withReplicas,
	"alluvium.v1.Load.worker":                      withReplicas,
	"alluvium.v1.Partition.end":                    withStreams,
	"alluvium.v1.Partition.generation":             withStreams,
	"alluvium.v1.Partition.resume":                 withStreams,
	"alluvium.v1.Partition.stop":                   withStreams,
	"alluvium.v1.Partition.stream":                 withStreams,
	"alluvium.v1.Partition.keys_from":              withReplicas,
	"alluvium.v1.Partition.keys_kept":              withReplicas,
	"alluvium.v1.SnapshotRecord.written_keys":      withReplicas,
	"alluvium.v1.Partition.written":                withReplicas,
	"alluvium.v1.Partition.held_bytes":             withReplicas,
	"alluvium.v1.Partition.held_from":              withReplicas,
	"alluvium.v1.Partition.kept":                   withReplicas,
	"alluvium.v1.Partition.fed":                    withReplicas,
	"alluvium.v1.PartitionStop.instance":           withReplicas,
	"alluvium.v1.PublishSegmentRequest.records":    withReplicas,
	"alluvium.v1.PublishSegmentRequest.rejected":   withReplicas,
	"alluvium.v1.PublishSegmentRequest.rows":       withReplicas,
	"alluvium.v1.Schema.column_ids":                withReplicas,
	"alluvium.v1.Segment.commit_jobs":              withReplicas,
	"alluvium.v1.Segment.generation":               withStreams,
	"alluvium.v1.Segment.last_sequence":            withReplicas,
	"alluvium.v1.Segment.leaving":                  withReplicas,
	"alluvium.v1.Segment.dead":                     withReplicas,
	"alluvium.v1.Segment.visible_index":            withReplicas,
	"alluvium.v1.Segment.retired_index":            withReplicas,
	"alluvium.v1.Segment.retired_written":          withReplicas,
	"alluvium.v1.Segment.merge_level":              withReplicas,
	"alluvium.v1.Segment.origins":                  withReplicas,
	"alluvium.v1.Segment.purged":                   withReplicas,
	"alluvium.v1.Segment.reread":                   withReplicas,
	"alluvium.v1.Segment.rereads":                  withReplicas,
	"alluvium.v1.Segment.rolled_up":                withReplicas,
	"alluvium.v1.Segment.serving":                  withReplicas,
	"alluvium.v1.Segment.shown_rows":               2,
	"alluvium.v1.Segment.start_mark":               withStreams,
	"alluvium.v1.Segment.stream":                   withStreams,
	"alluvium.v1.SnapshotHeader.release":           0,
	"alluvium.v1.SnapshotHeader.after":             0,
	"alluvium.v1.SnapshotRecord.writer":            withReplicas,
	"alluvium.v1.Table.boundary":                   withReplicas,
	"alluvium.v1.Table.disabled":                   withReplicas,
	"alluvium.v1.Table.instance_partitions":        withReplicas,
	"alluvium.v1.Table.pause":                      withReplicas,
	"alluvium.v1.Table.pending":                    withReplicas,
	"alluvium.v1.Table.secrets":                    2,
	"alluvium.v1.Table.task_marks":                 withReplicas,
	"alluvium.v1.Table.temporal":                   withReplicas,
	"alluvium.v1.Table.horizon":                    withHorizons,
	"alluvium.v1.TableWrites.horizon":              withHorizons,
	"alluvium.v1.Table.referred_index":             withReplicas,
	"alluvium.v1.Table.keys":                       withReplicas,
	"alluvium.v1.PutSchema.keys":                   withReplicas,
	"alluvium.v1.UpdateTable.keys":                 withReplicas,
	"alluvium.v1.UpdateTable.secrets":              2,

	"alluvium.v1.Instance.cluster_key":               0,
	"alluvium.v1.Segment.encrypted_by":               0,
	"alluvium.v1.DurableSegmentRequest.encrypted_by": withEncryption,
	"alluvium.v1.DisableTable.key":                   withEncryption,
	"alluvium.v1.DisableTable.key_state":             withEncryption,
	"alluvium.v1.TablePause.key":                     withEncryption,
	"alluvium.v1.TablePause.key_state":               withEncryption,

	"alluvium.v1.Instance.audits":                 0,
	"alluvium.v1.SnapshotRecord.audit_block":      withAudit,
	"alluvium.v1.SnapshotRecord.audit_head":       withAudit,
	"alluvium.v1.SnapshotRecord.audit_mark":       withAudit,
	"alluvium.v1.UsageCounts.answer_bytes":        withAudit,
	"alluvium.v1.UsageCounts.memory_byte_seconds": withAudit,
	"alluvium.v1.UsageRow.roles":                  withAudit,
	"alluvium.v1.UsageRow.user":                   withAudit,

	"alluvium.v1.DurableSegmentRequest.encryption": withBackups,
	"alluvium.v1.DurableSegmentRequest.kms_key":    withBackups,
	"alluvium.v1.Segment.encryption":               0,
	"alluvium.v1.Segment.kms_key":                  0,
	"alluvium.v1.Segment.file_of":                  withBackups,
	"alluvium.v1.SnapshotRecord.backup":            withBackups,
	"alluvium.v1.Table.lenient_from":               withContinueOnError,
	"alluvium.v1.CreateTable.lenient":              withContinueOnError,
	"alluvium.v1.ChangeTable.lenient":              withContinueOnError,
	"alluvium.v1.BeginLoad.beside_stream":          withBackfill,
	"alluvium.v1.Table.lineage":                    withBackups,

	"alluvium.v1.Backup.offline_lineage": WithAncestors,
	"alluvium.v1.Manifest.offline":       WithAncestors,
	"alluvium.v1.SnapshotRecord.part":    WithAncestors,
	"alluvium.v1.Table.ancestors":        WithAncestors,

	"alluvium.v1.Partition.purged_index":       WithErasure,
	"alluvium.v1.Partition.staged_from_micros": WithErasure,

	"alluvium.v1.SnapshotRecord.lock_lease": withLocks,
	"alluvium.v1.CommitWrites.lock_owner":   withLocks,
}

// knownCap lowers CommandVersion, so that tests can build an older release:
// -ldflags "-X github.com/alluviumdb/alluvium/controller/state.knownCap=1".
var knownCap string

// CommandVersion is the newest version of commands that this program knows.
var CommandVersion = newestVersion()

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

// Kind names a command for metrics, logs and messages: put_setting.
func Kind(cmd *pb.Command) string {
	m := cmd.ProtoReflect()
	if f := m.WhichOneof(m.Descriptor().Oneofs().ByName("body")); f != nil {
		return string(f.Name())
	}
	return "unknown"
}

// SetVersion sets cmd.Version, given that all voters support versions up to level. It returns
// false, with cmd.Version set to the required version, if level is too low.
func SetVersion(cmd *pb.Command, level uint32) bool {
	if level < withReplicas {
		stripKeys(cmd)
	}
	if level < withAudit {
		stripUserUsage(cmd.GetRecordUsage())
	}
	cmd.Version = 1
	for i, v := range commands[protoreflect.Name(Kind(cmd))] {
		if i == 0 || v <= level {
			cmd.Version = v
		}
	}
	cmd.Version = max(cmd.Version, versionForFields(cmd.ProtoReflect()), versionForValues(cmd))
	for _, part := range cmd.GetBatch().GetCommands() {
		SetVersion(part, level)
		cmd.Version = max(cmd.Version, part.Version)
	}
	return cmd.Version <= level
}

// stripKeys omits the keys of a table without foreign keys, so that DDL works during an upgrade.
// checkForeignKeys treats missing key metadata as unknown and accepts it.
func stripKeys(cmd *pb.Command) {
	spare := func(k **pb.TableKeys) {
		if len((*k).GetReferences()) == 0 {
			*k = nil
		}
	}
	switch c := cmd.Body.(type) {
	case *pb.Command_CreateTable:
		if t := c.CreateTable.Table; t != nil {
			spare(&t.Keys)
		}
	case *pb.Command_PutSchema:
		spare(&c.PutSchema.Keys)
	case *pb.Command_UpdateTable:
		spare(&c.UpdateTable.Keys)
	}
}

// versionForValues returns the version required by specific field values in cmd.
func versionForValues(cmd *pb.Command) uint32 {
	if whole := cmd.GetJoinParts(); whole != nil {
		return whole.Version
	}
	if strings.HasPrefix(cmd.GetPutSetting().GetKey(), audit.SettingPrefix) { // causes record_audit commands
		return withAudit
	}
	if cmd.GetBeginJob().GetJob().GetKind() == clusterstate.JobWipe {
		return WithErasure
	}
	if isAccessObject(cmd.GetPutObject().GetObject()) {
		return WithPrivileges
	}
	if slices.Contains(cmd.GetResumePartitions().GetPartitions(), clusterstate.WritePartition) { // abandons rows written by SQL
		return withHorizons
	}
	for _, w := range cmd.GetCommitWrites().GetTables() {
		if w.Truncate && w.Rollback > 0 { // TRUNCATE of a temporal table
			return withHorizons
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
	// Index is the log entry's, or the snapshot's.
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
		e.Index, release, e.Needs, CommandVersion)
}

// CheckVersion returns a *NewerError if cmd requires a newer release.
func CheckVersion(index uint64, cmd *pb.Command) error {
	if cmd.Version > CommandVersion || cmd.Body == nil && len(cmd.ProtoReflect().GetUnknown()) > 0 {
		return &NewerError{Index: index, Needs: cmd.Version, Release: cmd.Release}
	}
	return nil
}

// observeVersion tracks the highest command version, which becomes the snapshot version.
func (s *State) observeVersion(cmd *pb.Command) {
	if cmd.Version > s.version {
		s.version, s.release = cmd.Version, cmd.Release
	}
}
