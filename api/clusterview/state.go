// Package clusterview maintains a broker's or server's local copy of the cluster state. A View
// applies the controller's watch stream and publishes immutable State snapshots through an atomic
// pointer.
package clusterview

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/audit"
)

// Table is a table with its segments and partitions.
type Table struct {
	Def *schema.Table
	// Err is set if Def is nil because this release cannot parse the schema or config.
	Err        error
	Name       string
	Partitions map[uint32]*pb.Partition
	// Versions is the history of the table's definition.
	Versions map[uint32]*pb.TableVersion
	// Rejected holds the latest rejected records that are in no segment.
	Rejected []*pb.RejectedRecords
	// Stopped explains why the table is paused or has stopped partitions, or is "".
	Stopped string

	msg         *pb.Table
	segments    segments
	deleteIndex uint64
	history     *pb.TableHistory
	blocks      blocks
	writes      []*pb.Segment   // segment that receives each write partition's new rows, or nil
	past        []commitHistory // commit history of each bucket; set only for temporal tables
	layouts     *layoutHistory  // nil if the table has had only one layout
	// replacedBy is set only in a result of InLayout. It is the layout that followed.
	replacedBy *pb.BucketLayout
}

// Lineage returns an ID that survives renames and restores, and that the table shares with its
// clones, branches and backups.
func (t *Table) Lineage() string { return clusterstate.Lineage(t.msg) }

// StreamEnds returns where the table's streams ended when it subscribed to them, as far as that is known. t may be nil.
func (t *Table) StreamEnds() []*pb.StreamEnd {
	if t == nil {
		return nil
	}
	return t.msg.GetStreamEnds()
}

// DeleteIndex returns the Raft log index at which rows of the table were last marked as deleted, or
// 0.
func (t *Table) DeleteIndex() uint64 {
	if t == nil {
		return 0
	}
	return t.deleteIndex
}

// At returns the table's definition at a schema version. A segment's rows are always decoded with
// the version that the segment records. Callers share the result, and must not modify it.
func (t *Table) At(version uint32) (*schema.Table, error) {
	if t.Def != nil && t.Def.Schema.Version == version {
		return t.Def, nil
	}
	return clusterstate.SharedTableAt(t.msg, version)
}

// DefAtCommit returns a temporal table's definition as of a commit, with the column names of that
// time.
func (t *Table) DefAtCommit(commit uint64) (*schema.Table, error) {
	return t.DefAtVersion(t.SchemaAt(commit))
}

// DefAtVersion is like DefAtCommit, but takes a schema version. A transaction that alters a table
// several times leaves versions that belong to no commit.
func (t *Table) DefAtVersion(version uint32) (*schema.Table, error) {
	if t.Def != nil && t.Def.Schema.Version == version {
		return t.Def, nil
	}
	return clusterstate.DecodeTableAsOf(t.msg, version)
}

// describeStop recomputes t.Stopped, the message that explains why ingestion is stopped or paused.
func (t *Table) describeStop() {
	t.Stopped = clusterstate.Stopped(t.Name, maps.Values(t.Partitions))
	if p := t.Pause(); p != nil && t.Stopped == "" {
		t.Stopped = clusterstate.Paused(t.Name, p)
	}
}

// Pause returns the record of why the table is paused or disabled, or nil.
func (t *Table) Pause() *pb.TablePause { return clusterstate.PauseOf(t.msg) }

// Disabled returns the record of why the table is disabled, or nil.
func (t *Table) Disabled() *pb.TablePause { return t.msg.GetDisabled() }

// State is the cluster as of Index. It is immutable.
type State struct {
	Index     uint64
	ClusterID string
	// TablesVersion increases when a table, role or SQL object changes.
	TablesVersion uint64
	Tables        map[uint32]*Table
	// Elsewhere holds stubs of the tables that other brokers serve; see View.WantServedTables.
	Elsewhere map[uint32]*pb.Table
	Instances map[string]*pb.Instance
	Users     map[string]*pb.User
	// Audit (the audit log policy) and Rules (the resource rules) are parsed from Settings. Audit
	// is nil if auditing is off.
	Audit    *audit.Policy
	Rules    *resource.Rules
	Settings map[string]string
	Gaps     []*pb.Gap
	Jobs     map[uint64]*pb.Job // long-running operations of the controller, by job number
	// PurgeVersion increases whenever a purge job advances, which it does after it has removed rows.
	// It is comparable only between states with the same TablesVersion.
	PurgeVersion uint64
	// Objects holds the SQL objects other than tables and tags, by ID.
	Objects map[uint32]*pb.SQLObject
	Tags    Tags
	// Synced is false until the first complete snapshot has been received.
	Synced bool
	// Steady is the Raft log index of the last change other than a SQL row write or commit. Servers
	// compare it to skip reconciliation after row writes, which are frequent and need none.
	Steady uint64

	commits commits
}

func newState() *State {
	return &State{Tables: map[uint32]*Table{}, Instances: map[string]*pb.Instance{}, Users: map[string]*pb.User{}}
}

// Boundary returns the time at which queries on a hybrid table switch from its OFFLINE to its
// REALTIME table, or nil if there is none. The boundary is stored with the OFFLINE table.
func (t *Table) Boundary() *pb.TimeBoundary {
	if t == nil {
		return nil
	}
	return t.msg.GetBoundary()
}

// TableByName looks up a table by name, with or without the suffix _REALTIME or _OFFLINE. An exact
// match of the suffixed name wins; otherwise case is ignored. For a hybrid table, the name without
// a suffix selects the REALTIME table.
func (s *State) TableByName(name string) *Table {
	var fold *Table
	for _, t := range s.Tables {
		full := t.Name
		if t.Def != nil {
			full = t.Def.NameWithType()
		}
		switch {
		case full == name:
			return t
		case strings.EqualFold(t.Name, name) || strings.EqualFold(full, name):
			if fold == nil || t.msg.GetType() == string(schema.Realtime) {
				fold = t
			}
		}
	}
	return fold
}

// HasPartialTables reports whether the watch has delivered some of a table's contents, such as
// segments, but not yet the table's definition.
func (s *State) HasPartialTables() bool {
	for _, t := range s.Tables {
		if t.msg == nil {
			return true
		}
	}
	return false
}

// Segment returns a segment by name, nil if there is none.
func (s *State) Segment(tableID uint32, name string) *pb.Segment {
	return s.Tables[tableID].Segment(name)
}

// With returns a private copy of s with changes applied.
func (s *State) With(changes []*pb.Change) *State {
	return s.apply(&pb.WatchEvent{Index: s.Index, Changes: changes})
}

// Pending identifies the open transaction that created the table, or is nil once the table is
// committed.
func (t *Table) Pending() *pb.PendingTable { return t.msg.GetPending() }

// StoredView returns the materialized view whose rows the table stores, or nil.
func (t *Table) StoredView() *pb.StoredView { return t.msg.GetView() }

// RefreshStatus returns the outcome of the latest refreshes of the table's materialized view, or nil.
func (t *Table) RefreshStatus() *pb.RefreshStatus { return t.msg.GetRefresh() }

// apply returns the state after an event. It copies only the maps and tables that the event
// changes.
func (s *State) apply(ev *pb.WatchEvent) *State { return s.applyDecoded(ev, nil) }

// applyDecoded is like apply, but takes the definitions of the event's tables from decoded if it has them.
func (s *State) applyDecoded(ev *pb.WatchEvent, decoded map[*pb.Table]*schema.Table) *State {
	n := *s
	b := builder{State: &n, decoded: decoded, ownTables: map[uint32]bool{}, ownParts: map[*Table]bool{}}
	for _, c := range ev.Changes {
		b.change(c)
		if !isRowWrite(c) {
			n.Steady = ev.Index
		}
	}
	if b.unlinked {
		b.relink()
	}
	n.Index = ev.Index
	if ev.ClusterId != "" {
		n.ClusterID = ev.ClusterId
	}
	return &n
}

// builder derives the next State by copy-on-write: it copies each map before its first change.
type builder struct {
	*State
	decoded                            map[*pb.Table]*schema.Table
	ownTables                          map[uint32]bool
	ownParts                           map[*Table]bool // tables whose Partitions map is already a mutable copy
	ownTableMap, ownInstances, ownUser bool
	ownGaps, ownObjects                bool
	// unlinked is true if commits that a cloned or restored table inherits may have changed, so
	// that relink must rebuild the commit histories.
	unlinked bool
}

func (b *builder) objectChanged(o *pb.SQLObject, deleted bool) {
	b.TablesVersion++
	if o.Kind == clusterstate.KindTag {
		b.Tags = b.Tags.with(o, deleted)
		return
	}
	if !b.ownObjects {
		b.Objects, b.ownObjects = maps.Clone(b.Objects), true
	}
	if b.Objects == nil {
		b.Objects = map[uint32]*pb.SQLObject{}
	}
	put(b.Objects, o.Id, o, deleted)
}

func (b *builder) change(c *pb.Change) {
	switch e := c.Entity.(type) {
	case *pb.Change_Table:
		b.updateStub(e.Table, c.Hidden)
		b.tableChanged(e.Table, c.Deleted || c.Hidden)
	case *pb.Change_Segment:
		if t := b.tableFor(e.Segment.TableId, c.Deleted || c.Hidden); t != nil {
			t.segments.put(e.Segment, c.Deleted || c.Hidden)
			t.deleteIndex = max(t.deleteIndex, clusterstate.DeleteIndex(e.Segment))
			t.noteWrites(e.Segment, c.Deleted || c.Hidden)
		}
	case *pb.Change_Partition:
		if t := b.tableFor(e.Partition.TableId, c.Deleted); t != nil {
			b.ownPartitions(t)
			put(t.Partitions, e.Partition.Id, e.Partition, c.Deleted)
			t.describeStop()
		}
	case *pb.Change_WriteBlock:
		if t := b.tableFor(e.WriteBlock.TableId, c.Deleted); t != nil {
			t.blocks.put(e.WriteBlock, c.Deleted)
		}
	case *pb.Change_TableVersion:
		if t := b.tableFor(e.TableVersion.TableId, c.Deleted); t != nil {
			t.Versions = maps.Clone(t.Versions) // rarely changes, so clone on every change
			if t.Versions == nil {
				t.Versions = map[uint32]*pb.TableVersion{}
			}
			put(t.Versions, e.TableVersion.Version, e.TableVersion, c.Deleted)
		}
	case *pb.Change_Instance:
		if !b.ownInstances {
			b.Instances, b.ownInstances = maps.Clone(b.Instances), true
		}
		put(b.Instances, e.Instance.Id, e.Instance, c.Deleted)
	case *pb.Change_User:
		b.TablesVersion++ // invalidates cached plans, which depend on privileges
		if !b.ownUser {
			b.Users, b.ownUser = maps.Clone(b.Users), true
		}
		put(b.Users, e.User.Name, e.User, c.Deleted)
	case *pb.Change_Setting:
		b.Settings = maps.Clone(b.Settings) // rarely changes, so clone on every change
		if b.Settings == nil {
			b.Settings = map[string]string{}
		}
		put(b.Settings, e.Setting.Key, e.Setting.Value, c.Deleted)
		b.Rules = resource.ParseRules(b.Settings)
		b.Audit = audit.PolicyOf(func(name string) string { return b.Settings[name] })
	case *pb.Change_Job:
		b.Jobs = maps.Clone(b.Jobs) // small, so clone on every change
		if b.Jobs == nil {
			b.Jobs = map[uint64]*pb.Job{}
		}
		put(b.Jobs, e.Job.Number, e.Job, c.Deleted)
		if e.Job.Kind == clusterstate.JobPurge {
			b.PurgeVersion = max(b.PurgeVersion, e.Job.Version)
		}
	case *pb.Change_Object:
		b.objectChanged(e.Object, c.Deleted)
	case *pb.Change_Commit:
		b.addCommit(e.Commit)
	case *pb.Change_CommitRun:
		b.addRun(e.CommitRun)
	case *pb.Change_History:
		if t := b.tableFor(e.History.TableId, c.Deleted); t != nil {
			t.history = e.History
		}
	case *pb.Change_Rejected:
		if t := b.tableFor(e.Rejected.TableId, c.Deleted); t != nil {
			t.Rejected = slices.DeleteFunc(slices.Clone(t.Rejected), func(r *pb.RejectedRecords) bool { return r.Index == e.Rejected.Index })
			if !c.Deleted {
				t.Rejected = append(t.Rejected, e.Rejected)
			}
		}
	case *pb.Change_Gap:
		if !b.ownGaps {
			b.Gaps, b.ownGaps = slices.Clone(b.Gaps), true
		}
		if !c.Deleted {
			b.Gaps = append(b.Gaps, e.Gap)
		} else {
			b.Gaps = slices.DeleteFunc(b.Gaps, func(g *pb.Gap) bool {
				return g.TableId == e.Gap.TableId && g.Partition == e.Gap.Partition && g.Generation == e.Gap.Generation &&
					string(g.FromOffset) == string(e.Gap.FromOffset) && string(g.ToOffset) == string(e.Gap.ToOffset)
			})
		}
	}
}

func put[K comparable, V any](m map[K]V, k K, v V, deleted bool) {
	if deleted {
		delete(m, k)
		return
	}
	m[k] = v
}

// tableFor returns a mutable copy of the table that a change applies to. It returns nil if the
// change is a deletion and the table has already been deleted.
func (b *builder) tableFor(id uint32, deleted bool) *Table {
	if deleted && b.Tables[id] == nil {
		return nil
	}
	return b.table(id)
}

// table returns a mutable copy of a table. It creates a placeholder if the table's contents arrive
// first.
func (b *builder) table(id uint32) *Table {
	if !b.ownTableMap {
		b.Tables, b.ownTableMap = maps.Clone(b.Tables), true
	}
	t := b.Tables[id]
	switch {
	case t == nil:
		t = &Table{Partitions: map[uint32]*pb.Partition{}}
		b.ownParts[t] = true
	case !b.ownTables[id]:
		c := *t
		t = &c
	}
	b.ownTables[id] = true
	b.Tables[id] = t
	return t
}

// ownPartitions copies t's partition map before its first change. t must be a mutable copy.
func (b *builder) ownPartitions(t *Table) {
	if !b.ownParts[t] {
		t.Partitions, b.ownParts[t] = maps.Clone(t.Partitions), true
	}
}

// updateStub adds or removes a table's entry in Elsewhere, the tables that only other brokers
// serve.
func (b *builder) updateStub(p *pb.Table, hidden bool) {
	if _, was := b.Elsewhere[p.Id]; !was && !hidden {
		return
	}
	b.Elsewhere = maps.Clone(b.Elsewhere) // rarely changes, so clone on every change
	if b.Elsewhere == nil {
		b.Elsewhere = map[uint32]*pb.Table{}
	}
	put(b.Elsewhere, p.Id, p, !hidden)
}

// onlyRefreshed reports whether two versions of a table differ in nothing but the refresh status.
func onlyRefreshed(old, next *pb.Table) bool {
	if old == nil || next.Refresh == nil {
		return false
	}
	old = proto.CloneOf(old)
	old.Refresh = next.Refresh
	return proto.Equal(old, next)
}

func (b *builder) tableChanged(p *pb.Table, deleted bool) {
	// Every scheduled run of a view records its outcome, which must not invalidate all cached plans and responses.
	if old := b.Tables[p.Id]; old != nil && !deleted && onlyRefreshed(old.msg, p) {
		b.table(p.Id).msg = p
		return
	}
	b.TablesVersion++
	if deleted {
		if b.tableFor(p.Id, true) != nil {
			delete(b.Tables, p.Id)
		}
		// Drop the table's ingestion gaps (skipped ranges of stream offsets). The controller
		// resends them if the table becomes visible again.
		of := func(g *pb.Gap) bool { return g.TableId == p.Id }
		if slices.ContainsFunc(b.Gaps, of) {
			b.Gaps, b.ownGaps = slices.DeleteFunc(slices.Clone(b.Gaps), of), true
		}
		return
	}
	t := b.table(p.Id)
	t.Name, t.msg = p.Name, p
	t.layouts = newLayoutHistory(p, t.layouts)
	b.link(t)
	t.describeStop()
	if t.Def, t.Err = b.decoded[p], nil; t.Def == nil {
		t.Def, t.Err = clusterstate.DecodeTable(p)
	}
}

// ReplacedTableBytes estimates the memory of def, or returns 0 if s or counted has it. It adds def to counted, so
// that a caller who sums over several holders counts each definition once.
func (s *State) ReplacedTableBytes(def *schema.Table, counted map[any]bool) int64 {
	def = def.Visible()
	if def == nil || counted[def] {
		return 0
	}
	if current := s.Tables[def.ID]; current != nil && current.Def.Visible() == def {
		return 0
	}
	counted[def] = true
	return def.Bytes()
}

// ReplacedBytes is like ReplacedTableBytes for all tables and objects of the earlier state old.
func (s *State) ReplacedBytes(old *State, counted map[any]bool) (n int64) {
	if old.TablesVersion == s.TablesVersion || counted[old.TablesVersion] {
		return 0
	}
	counted[old.TablesVersion] = true
	messageBytes := func(m, current proto.Message) int64 {
		if m == current || counted[m] {
			return 0
		}
		counted[m] = true
		return int64(proto.Size(m))
	}
	const decodedFactor = 4 // how much larger a table's message is in memory than on the wire
	for id, t := range old.Tables {
		var current *pb.Table
		if now := s.Tables[id]; now != nil {
			current = now.msg
		}
		n += s.ReplacedTableBytes(t.Def, counted) + decodedFactor*messageBytes(t.msg, current)
	}
	for id, o := range old.Objects {
		n += messageBytes(o, s.Objects[id])
	}
	return n
}
