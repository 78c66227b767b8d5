package state

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Backups, clones and branches are based on a manifest, which lists a table's segment files. It is
// built in two steps. First, a SealTable command fixes the point in time and seals all rows up to
// it. Once those segments are in the deep store, State.Manifest builds the manifest.

// sealTable prepares a table for a backup or clone. It immediately ends the segments that hold SQL
// writes, and asks servers to seal the segments that consume a stream. For a hybrid table, it does
// so in both tables.
func (t *tx) sealTable(c *pb.SealTable) (proto.Message, error) {
	tab := t.Table(c.TableId)
	if tab == nil {
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	}
	var awaited []string
	parts := t.TablesNamed(tab.Name)
	for _, part := range parts {
		awaited = append(awaited, t.sealConsuming(part, c.SkipStream)...)
	}
	out := t.sealPoint(parts[0])
	out.Awaited = awaited
	out.Sequences = t.ownedSequences(tab.Id)
	return out, nil
}

// sealConsuming seals the consuming segments of one REALTIME or OFFLINE table, and returns the
// names of the segments that have yet to reach the deep store.
func (t *tx) sealConsuming(tab *pb.Table, skipStream bool) (awaited []string) {
	t.sealWrites(tab, "manifest")
	for _, seg := range slices.Collect(t.TableSegments(tab.Id)) {
		if !clusterstate.Visible(seg) || seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			if skipStream || schema.IsWritePartition(seg.Partition) {
				continue
			}
			t.requestSeal(seg, 0)
		}
		awaited = append(awaited, seg.Name)
	}
	return awaited
}

// sealPoint captures the point that a backup or clone of tab represents: the log index and the
// position of each write partition. All rows written with SQL must already be sealed.
func (s *State) sealPoint(tab *pb.Table) *pb.Seal {
	out := &pb.Seal{TableId: tab.Id, Index: s.Index, Written: s.Partition(tab.Id, clusterstate.WritePartition), Next: s.writeSegment(tab.Id, 0)}
	if clusterstate.LayoutID(tab) > 0 { // out.Written has only the stream offsets
		out.OtherWritten = []*pb.Partition{s.Partition(tab.Id, clusterstate.BucketPartition(tab, 0))}
	}
	for b := schema.Bucket(1); b < clusterstate.Buckets(tab); b++ {
		if next := s.writeSegment(tab.Id, b); next != nil {
			out.OtherWritten, out.OtherNext = append(out.OtherWritten, s.Partition(tab.Id, next.Partition)), append(out.OtherNext, next)
		}
	}
	if tab.Temporal {
		out.Head, out.Horizon = s.commits.Head(), tab.Horizon
	}
	return out
}

// Awaited returns a segment that must still be uploaded to the deep store before a backup or clone
// can proceed, or nil if there is none. seal is the result of the SealTable command that started
// the backup or clone.
func (s *State) Awaited(seal *pb.Seal) *pb.Segment {
	for _, name := range seal.Awaited {
		if seg := s.Segment(name); seg != nil && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			return seg
		}
	}
	next := clusterstate.NextSegments(seal)
	for seg := range s.PendingSegments(seal.TableId) {
		if seg.EndReason == clusterstate.SplitEndReason && isSealedAt(seg, seal.Index, next) {
			return seg // a part of an awaited segment
		}
	}
	return nil
}

// isSealedAt reports whether seg was visible at the log index of a seal, and precedes next, the segments that were
// consuming then. It compares positions instead of names, because those segments may since have been split.
func isSealedAt(seg *pb.Segment, index uint64, next []*pb.Segment) bool {
	return !seg.Staged && seg.VisibleIndex <= index && (seg.RetiredMicros == 0 || seg.RetiredIndex > index) &&
		!slices.ContainsFunc(next, func(n *pb.Segment) bool { return n.Partition == seg.Partition && n.Sequence <= seg.Sequence })
}

// Manifest returns a table's definition and segment files as of the SealTable command that produced
// seal. Call it only after Awaited has returned nil.
func (s *State) Manifest(seal *pb.Seal) (*pb.Manifest, error) {
	tab := s.Table(seal.TableId)
	if tab == nil {
		return nil, apierr.NotFound("the table was dropped concurrently")
	}
	if clusterstate.CurrentLayout(tab).GetIndex() > seal.Index {
		return nil, apierr.Conflict("the buckets of table %q changed concurrently: retry the request", tab.Name)
	}
	m, err := s.singleManifest(tab, seal)
	if offline := s.Counterpart(tab); err == nil && offline != nil {
		if tab.Type != "REALTIME" {
			return nil, apierr.Conflict("table %q became a hybrid table concurrently: retry the request", tab.Name)
		}
		// Background tasks move rows from the REALTIME to the OFFLINE table, so the segments of
		// both tables must be listed from the same, current state. A hybrid table accepts no SQL
		// writes, so using a state later than the SealTable command cannot split a transaction.
		if m.Offline, err = s.singleManifest(offline, s.sealPoint(offline)); err == nil {
			m.Table.TaskWatermarks, m.Offline.Table.TaskWatermarks, m.Offline.Table.Boundary = tab.TaskWatermarks, offline.TaskWatermarks, offline.Boundary
		}
	}
	if err == nil {
		m.HasPolicies = s.hasSecurityPolicies(tab)
		s.addSharedSequences(m)
	}
	return m, err
}

func (s *State) ownedSequences(table uint32) []*pb.SQLObject {
	return slices.DeleteFunc(s.objects.OwnedBy(table), func(o *pb.SQLObject) bool { return o.Kind != "sequence" })
}

// addOwnedSequences adds the sequences that the sealed table owns to its manifest.
func (s *State) addOwnedSequences(m *pb.Manifest, seal *pb.Seal) {
	for _, seq := range s.ownedSequences(seal.TableId) {
		// The manifest has the rows of the time of the seal, and the sequence may have been restarted since.
		if i := slices.IndexFunc(seal.Sequences, func(o *pb.SQLObject) bool { return o.Id == seq.Id }); i >= 0 && seal.Sequences[i].Version != seq.Version {
			seq = clone(seq)
			seq.Definition, seq.Allocated = seal.Sequences[i].Definition, seal.Sequences[i].Allocated
		}
		m.OwnedSequences = append(m.OwnedSequences, seq)
	}
}

// addSharedSequences adds the other sequences that the column defaults use to a manifest.
func (s *State) addSharedSequences(m *pb.Manifest) {
	listed := map[uint32]bool{}
	for _, seq := range slices.Concat(m.OwnedSequences, m.Offline.GetOwnedSequences()) {
		listed[seq.Id] = true
	}
	for _, c := range m.Table.Schema.GetColumns() {
		for _, name := range pgname.Sequences(c.Computed) {
			if seq := s.Sequence(name); seq != nil && !listed[seq.Id] {
				listed[seq.Id], m.SharedSequences = true, append(m.SharedSequences, seq)
			}
		}
	}
}

// SourceOf returns the table of m's lineage that has the name in m. If there is none, it returns the table that began
// the lineage, or else any copy, or nil.
func (s *State) SourceOf(m *pb.Manifest) (source *pb.Table) {
	for tab := range s.Tables() {
		switch {
		case clusterstate.Lineage(tab) != m.GetTable().GetLineage():
		case tab.Name == m.Table.Name:
			return tab
		case source == nil || tab.Lineage == "":
			source = tab
		}
	}
	return source
}

// SplitManifest splits a manifest into one manifest per table: two for a hybrid table, and
// otherwise one.
func SplitManifest(m *pb.Manifest) []*pb.Manifest {
	if m.GetOffline() == nil {
		return []*pb.Manifest{m}
	}
	return []*pb.Manifest{m, m.Offline}
}

func (s *State) singleManifest(tab *pb.Table, seal *pb.Seal) (*pb.Manifest, error) {
	shown := clusterstate.WithoutSecrets(tab)
	m := &pb.Manifest{Table: &pb.Table{
		Name:          tab.Name,
		Type:          tab.Type,
		Schema:        tab.Schema,
		ConfigJson:    shown.ConfigJson,
		SchemaVersion: tab.SchemaVersion,
		SchemaHistory: tab.SchemaHistory,
		Lineage:       clusterstate.Lineage(tab),
		LastBucket:    tab.LastBucket,
		Layouts:       tab.Layouts,
		StreamEnds:    tab.StreamEnds,
	}}
	m.Table.FormerSortColumns, m.Table.DuplicateKeysAccepted = tab.FormerSortColumns, tab.DuplicateKeysAccepted
	if NeedsDecision(tab.Pause) {
		m.Table.Pause = tab.Pause
	}
	if tab.Temporal {
		m.Table.Temporal, m.Table.Horizon = true, withoutHolds(seal.Horizon)
		m.Table.Ancestors = append(slices.Clip(tab.Ancestors), &pb.Ancestor{TableId: tab.Id, Last: seal.Head})
	}
	if tab.Type == "REALTIME" && seal.Written == nil && !tab.Temporal {
		for p := range s.TablePartitions(tab.Id) {
			s.addStreamed(m, p)
		}
		for seg := range s.PartitionSegments(tab.Id, clusterstate.LoadPartition) {
			if clusterstate.Visible(seg) {
				m.Segments = append(m.Segments, manifestSegment(seg, s.Index))
			}
		}
	} else if err := s.addWritten(m, seal); err != nil {
		return nil, err
	}
	s.addOwnedSequences(m, seal)
	m.LoadedFiles = s.sourceFiles(tab, m.Segments, seal)
	for g := range valuesWithPrefix(s.gaps, key32(tab.Id)) {
		if !afterManifest(m, g) {
			m.Gaps = append(m.Gaps, g)
		}
	}
	return m, nil
}

// withoutHolds returns a copy of h, the start of a temporal table's retained history, without the
// entries that preserve older history for legal holds on specific row keys. A copy of a table does
// not inherit such holds.
func withoutHolds(h *pb.Horizon) *pb.Horizon {
	if h == nil {
		return nil
	}
	h = clone(h)
	h.Pins = slices.DeleteFunc(h.Pins, func(p *pb.Pin) bool { return p.Hold != 0 })
	return h
}

// sourceFiles returns the input files of the loads that contributed to segs, and those that the table
// remembers although their rows have been removed.
func (s *State) sourceFiles(tab *pb.Table, segs []*pb.Segment, seal *pb.Seal) (files []uint64) {
	seen := map[uint64]bool{}
	for _, seg := range segs {
		for _, id := range originsOf(seg) {
			if !seen[id] {
				seen[id], files = true, append(files, s.Load(id).GetFiles()...)
			}
		}
	}
	// A visible load that is not in segs is newer than the manifest.
	visible, remembers := s.visibleLoads(tab.Id), s.remembersFiles(tab.Id)
	for l := range s.TableLoads(tab.Id) {
		if commit, _ := s.commits.ByToken(l.Key); tab.Temporal && commit > seal.Head {
			continue // so is the load of a later commit
		}
		if !seen[l.Id] && !visible[l.Id] && outlivesSegments(l, remembers) {
			files = append(files, l.Files...)
		}
	}
	return files
}

// addStreamed adds a stream partition's segments to the manifest, up to the first that is not in
// the deep store. Including segments newer than the SealTable command is consistent, because
// streams are append-only.
func (s *State) addStreamed(m *pb.Manifest, p *pb.Partition) {
	p = clone(p)
	p.Stop, p.Resume = nil, nil
	m.Partitions = append(m.Partitions, p)
	for seg := range s.PartitionSegments(p.TableId, p.Id) {
		switch {
		case !clusterstate.Visible(seg):
		case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE:
			m.Segments = append(m.Segments, manifestSegment(seg, s.Index))
		default:
			p.Opened, p.Done, p.End, p.Stream, p.Generation = true, false, nil, seg.Stream, seg.Generation
			m.Segments = append(m.Segments, emptySegmentAt(seg))
			return
		}
	}
}

// addWritten adds to the manifest the segments of a table that accepts SQL writes, exactly as of
// the SealTable command that started the backup or clone. A later state could include an UPDATE's
// deletes without its inserts.
func (s *State) addWritten(m *pb.Manifest, seal *pb.Seal) error {
	if s.History(seal.TableId).GetFromIndex() > seal.Index {
		return apierr.Conflict("the snapshot of table %q expired before its manifest could be created: retry the request", m.Table.Name)
	}
	// The manifest has the current schema. The sealed rows lack the values of a column that has been converted or
	// filled since, and may violate a constraint that has been added since.
	if slices.ContainsFunc(m.Table.SchemaHistory, func(old *pb.Schema) bool { return old.ReplacedIndex > seal.Index }) {
		return apierr.Conflict("the schema of table %q changed concurrently: retry the request", m.Table.Name)
	}
	next := clusterstate.NextSegments(seal)
	for seg := range s.TableSegments(seal.TableId) {
		if isSealedAt(seg, seal.Index, next) {
			m.Segments = append(m.Segments, manifestSegment(seg, seal.Index))
		}
	}
	if m.Partitions = clusterstate.SealedPartitions(seal); len(m.Partitions) > 0 {
		// A replay warns if any partition has been purged, including those of former layouts, which the copy lacks.
		for p := range s.TablePartitions(seal.TableId) {
			m.Partitions[0].PurgedIndex = max(m.Partitions[0].PurgedIndex, p.PurgedIndex)
		}
	}
	for _, seg := range next {
		m.Segments = append(m.Segments, emptySegmentAt(seg))
	}
	return nil
}

// manifestSegment returns a copy of a durable segment as of index, without its name and placement.
func manifestSegment(seg *pb.Segment, index uint64) *pb.Segment {
	seg = clone(seg)
	seg.FileOf, seg.Name = cmp.Or(seg.FileOf, seg.Name), ""
	seg.Replicas, seg.Serving, seg.Leaving, seg.Conflicts, seg.ReadWatermark = nil, nil, nil, nil, 0
	seg.CommitJobs, seg.FormerReplicas = nil, nil
	seg.RetiredMicros, seg.RetiredIndex, seg.RetiredWritten = 0, 0, 0
	if seg.DeleteBitmaps = slices.DeleteFunc(seg.DeleteBitmaps, func(d *pb.DeleteBitmap) bool { return d.Index > index }); len(seg.DeleteBitmaps) > 0 {
		seg.DeleteBitmaps = []*pb.DeleteBitmap{newDeleteBitmap(unionOf(seg.DeleteBitmaps), &pb.DeleteBitmap{})}
	}
	return seg
}

// emptySegmentAt returns an empty consuming segment with the same start offset and first row number
// as seg.
func emptySegmentAt(seg *pb.Segment) *pb.Segment {
	return &pb.Segment{
		Status: pb.SegmentStatus_SEGMENT_CONSUMING, Partition: seg.Partition, Sequence: seg.Sequence, FirstSeq: seg.FirstSeq,
		StartOffset: seg.StartOffset, StartOffsetText: seg.StartOffsetText, StartMark: seg.StartMark, Stream: seg.Stream, Generation: seg.Generation,
	}
}

// afterManifest reports whether a gap ends after the stream offset at which a table restored from
// the manifest resumes.
func afterManifest(m *pb.Manifest, g *pb.Gap) bool {
	return slices.ContainsFunc(m.Segments, func(seg *pb.Segment) bool {
		return seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && seg.Partition == g.Partition &&
			cmp.Or(cmp.Compare(g.Generation, seg.Generation), bytes.Compare(g.ToOffset, seg.StartOffset)) > 0
	})
}

// noLoad is a placeholder ID for an unknown load.
const noLoad = math.MaxUint64

// adoptManifest populates a new, possibly hybrid, table from a manifest. The segments have no
// replicas until the leader's repair pass assigns them.
func (t *tx) adoptManifest(c *pb.AdoptManifest) error {
	parts, named := SplitManifest(c.Manifest), 0
	for _, m := range parts {
		tab := t.TableOfType(c.Table, m.GetTable().GetType())
		switch {
		case tab == nil || tab.Version != 1 || tab.CreatedMicros != t.cmd.TimeMicros:
			return apierr.Conflict("cannot restore or clone segments into table %q because it is not a new table", c.Table)
		case len(t.TablesNamed(c.Table)) != len(parts):
			return apierr.Conflict("table %q already exists", c.Table)
		}
		t.adoptDefinition(tab, m, c)
		load := t.Index
		// The restored segments normally count as one batch load whose ID is the log index. In a
		// hybrid table, the OFFLINE table takes that ID, so the REALTIME table gets a placeholder.
		if m.Offline != nil {
			load = noLoad
		}
		if err := t.adoptSegments(t.Table(tab.Id), m, named, load); err != nil {
			return err
		}
		named += len(m.Segments)
		if err := t.adoptUniqueIndexes(tab); err != nil {
			return err
		}
		for _, seq := range m.OwnedSequences {
			if err := t.adoptSequence(tab.Id, seq); err != nil {
				return err
			}
		}
	}
	// The original table may have got its policies after the backup.
	if source := t.base.SourceOf(c.Manifest); c.Manifest.GetHasPolicies() || source != nil && t.base.hasSecurityPolicies(source) {
		t.enableRowSecurity(t.TableByName(c.Table))
	}
	return nil
}

// adoptDefinition copies a manifest's partitions and table metadata to a new table. For a temporal
// table, it also records a commit that links the new table to the source table's history.
func (t *tx) adoptDefinition(tab *pb.Table, m *pb.Manifest, c *pb.AdoptManifest) {
	for _, p := range m.Partitions {
		p = clone(p)
		p.TableId = tab.Id
		if p.PurgedIndex > 0 {
			p.PurgedIndex = t.Index // the manifest may come from a cluster with another log
		}
		t.setPartition(p)
	}
	made, from := t.TableVersion(tab.Id, tab.Version), m.Table
	tab = clone(tab)
	tab.SchemaVersion, tab.SchemaHistory = from.SchemaVersion, clone(from).SchemaHistory
	for _, old := range tab.SchemaHistory {
		old.ReplacedIndex = 0 // the manifest may come from a cluster with another log
	}
	tab.Lineage, tab.Ancestors, tab.Horizon, tab.Boundary, tab.TaskWatermarks = from.Lineage, from.Ancestors, from.Horizon, from.Boundary, from.TaskWatermarks
	tab.Layouts = clone(from).Layouts
	for _, l := range tab.Layouts {
		l.Index = 0
	}
	inheritSortColumns(tab, from)
	tab.DuplicateKeysAccepted = from.DuplicateKeysAccepted
	tab.StreamEnds = from.StreamEnds // the source may not have listed its partitions yet
	if NeedsDecision(from.Pause) {   // the manifest is past the cause, so nothing would pause the table again
		tab.Pause = from.Pause
	} else if c.Pause != "" && (tab.Type == "REALTIME" || c.Manifest.Offline == nil) {
		tab.Pause = &pb.TablePause{Reason: c.Pause, User: t.cmd.User, TimeMicros: t.cmd.TimeMicros, Code: PauseByHand}
	}
	t.define(tab, c.Change)
	// Remove the table's first definition from its version history, because its schema version
	// differs from the one just copied from the manifest.
	t.dropVersion(made)
	if tab.Temporal {
		t.recordTableChange(tab, nil)
		t.newCommit.Message = c.Change
	}
}

// sequenceDefinition is a sequence's JSON definition (see catalog.Definition). Its fields stay raw, so that rewriting one keeps the others.
type sequenceDefinition struct {
	Sequence map[string]json.RawMessage `json:"sequence"`
}

func decodeSequence(seq *pb.SQLObject) (def sequenceDefinition, ok bool) {
	ok = json.Unmarshal(seq.Definition, &def) == nil && def.Sequence != nil
	return def, ok
}

// OwningColumn returns the ID of the column that owns a sequence. It returns 0 if there is none, or if the definition
// is unreadable.
func OwningColumn(seq *pb.SQLObject) uint32 {
	def, _ := decodeSequence(seq)
	id, _ := strconv.ParseUint(string(def.Sequence["column"]), 10, 32)
	return uint32(id)
}

// adoptSequence creates a sequence that a table owns, with the name, options and position of seq.
func (t *tx) adoptSequence(table uint32, seq *pb.SQLObject) error {
	def, ok := decodeSequence(seq)
	if !ok {
		return apierr.Invalid("the definition of sequence %q is unreadable", seq.Name)
	}
	def.Sequence["table"] = strconv.AppendUint(nil, uint64(table), 10)
	raw, err := json.Marshal(def)
	if err != nil {
		return err
	}
	_, err = t.putObject(&pb.PutObject{Object: &pb.SQLObject{
		Kind: seq.Kind, Name: seq.Name, Definition: raw, Uses: []uint32{table}, Owner: t.cmd.User, Allocated: seq.Allocated,
	}})
	return err
}

// uniqueIndexDefinition holds the fields of an index's JSON definition that a unique index needs. ddl.Index documents them.
type uniqueIndexDefinition struct {
	Method  string   `json:"method"`
	Columns []string `json:"columns"`
	IDs     []uint32 `json:"ids,omitempty"`
	Unique  bool     `json:"unique"`
}

// adoptUniqueIndexes creates an index for each unique index in the schema of a new table. Without one, the table
// would enforce a key that the catalog and dumps omit, and that cannot be dropped.
func (t *tx) adoptUniqueIndexes(tab *pb.Table) error {
	space, _ := schema.SplitSchema(tab.Name)
	for _, k := range tab.Schema.Constraints {
		if !clusterstate.IsUniqueIndex(k) {
			continue
		}
		def := uniqueIndexDefinition{Method: "btree", IDs: k.Columns, Unique: true}
		for _, id := range k.Columns {
			def.Columns = append(def.Columns, clusterstate.ColumnOf(tab.Schema, id).GetName())
		}
		raw, err := json.Marshal(def)
		if err != nil {
			return err
		}
		index := &pb.SQLObject{Kind: "index", Name: schema.JoinSchema(space, k.Name), Definition: raw, Uses: []uint32{tab.Id}, Owner: t.cmd.User}
		if _, err := t.putObject(&pb.PutObject{Object: index}); err != nil {
			return err
		}
	}
	return nil
}

// adoptSegments copies a manifest's segments and offset gaps to a new table. The new segment names
// end in a counter that starts at first, which keeps them unique across the two tables of a hybrid
// table.
func (t *tx) adoptSegments(tab *pb.Table, m *pb.Manifest, first int, load uint64) error {
	for _, g := range m.Gaps {
		g = clone(g)
		g.TableId = tab.Id
		t.gaps.Set(gapKey(g), g)
		t.changed(gapChange(g))
	}
	for i, seg := range m.Segments {
		if err := t.adoptSegment(tab, clone(seg), first+i, load); err != nil {
			return err
		}
	}
	if load != noLoad {
		t.adoptFiles(tab, m)
	}
	t.expireSnapshots(tab.Id)
	return nil
}

// adoptFiles records the manifest's input files as one load, so that they are not loaded again.
func (t *tx) adoptFiles(tab *pb.Table, m *pb.Manifest) {
	if len(m.LoadedFiles) == 0 {
		return
	}
	now := t.cmd.TimeMicros
	l := &pb.Load{
		Id: t.Index, TableId: tab.Id, Key: "manifest-" + strconv.FormatUint(t.Index, 10), Mode: pb.LoadMode_LOAD_APPEND, Status: pb.LoadStatus_LOAD_COMMITTED,
		CreatedMicros: now, TouchedMicros: now, FinishedMicros: now, Cleaned: true, TableVersion: tab.Version, Files: m.LoadedFiles,
	}
	for seg := range t.LoadSegments(l) {
		l.Segments, l.Rows, l.Bytes = l.Segments+1, l.Rows+seg.Rows, l.Bytes+seg.Bytes
	}
	// The manifest does not say which segments have the rows of which file, but only SQL can have moved any.
	l.RowsMoved = l.Segments == 0 || t.written(tab.Id) > 0
	t.work.SetLoad(l)
}

func (t *tx) adoptSegment(tab *pb.Table, seg *pb.Segment, number int, load uint64) error {
	if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		t.openSegment(tab, seg)
		return nil
	}
	if err := t.acquireFile(seg); err != nil {
		return err
	}
	created := time.UnixMicro(t.cmd.TimeMicros).UTC().Format(createdLayout)
	seg.Name = segment.Name(tab.Name, seg.Partition, seg.Sequence, created+"-"+strconv.Itoa(number))
	seg.TableId, seg.VisibleIndex = tab.Id, t.Index
	for _, id := range []*uint64{&seg.Load, &seg.Reread} {
		if *id != 0 {
			// The old ID refers to a load of the source table. Replace it instead of clearing it,
			// because a zero ID would mean that no load produced the segment.
			*id = load
		}
	}
	if len(seg.Origins) > 0 {
		seg.Origins = []uint64{load}
	}
	for _, d := range seg.DeleteBitmaps {
		d.Index, d.TimeMicros, d.Written = t.Index, t.cmd.TimeMicros, t.written(tab.Id)
	}
	t.setSegment(seg)
	return nil
}
