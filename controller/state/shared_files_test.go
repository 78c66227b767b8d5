package state

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func bareTable(name string) *pb.Command {
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: name, Type: "OFFLINE", Schema: schemaOf(nil, "a"), ConfigJson: []byte("{}")}}}}
}

func adoption(name string, m *pb.Manifest) *pb.Command {
	return &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{
		bareTable(name), {Body: &pb.Command_AdoptManifest{AdoptManifest: &pb.AdoptManifest{Table: name, Manifest: m}}}}}}}
}

// loadFile loads one more segment into a table.
func (m *machine) loadFile(tab *pb.Table) {
	m.must(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{TableId: tab.Id, Key: fmt.Sprint(m.index), Mode: pb.LoadMode_LOAD_APPEND,
		Files: []uint64{m.index, 1}}}})
	load := m.index
	seg := &pb.Segment{Name: fmt.Sprint("s", load), Uri: fmt.Sprintf("s3://b/loads/t/%d/s.seg", load), Rows: 1}
	m.must(&pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: load, Segment: seg}}})
	m.must(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: load, Segments: 1}}})
}

func (m *machine) manifestOf(tab *pb.Table) *pb.Manifest {
	seal := &pb.Seal{}
	if err := proto.Unmarshal(m.must(&pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: tab.Id}}}).Response, seal); err != nil {
		m.t.Fatal(err)
	}
	manifest, err := m.st.Manifest(seal)
	if err != nil {
		m.t.Fatal(err)
	}
	return manifest
}

// Under random loads, clones, backups, deletes and restarts, a file is queued for deletion exactly
// when it is unreferenced.
func TestSharedFiles(t *testing.T) {
	rng, m := rand.New(rand.NewPCG(1, 2)), newMachine(t)
	backups, ever := map[string]*pb.Manifest{}, map[string]bool{}
	for step := range 400 {
		name, tables := fmt.Sprint("n", step), slices.Collect(m.st.Tables())
		if len(tables) == 0 {
			m.must(bareTable(name))
			continue
		}
		tab := tables[rng.IntN(len(tables))]
		switch kept := slices.Collect(m.st.Backups()); rng.IntN(11) {
		case 0, 1:
			m.loadFile(tab)
		case 2:
			m.must(adoption(name, m.manifestOf(tab)))
		case 3:
			backups[name] = m.manifestOf(tab)
			m.must(&pb.Command{Body: &pb.Command_PutBackup{PutBackup: &pb.PutBackup{Backup: &pb.Backup{Name: name, Uri: name}, Files: backups[name].Segments}}})
		case 4:
			for _, b := range kept[:min(len(kept), 1)] {
				if rng.IntN(3) == 0 {
					m.must(adoption(name, backups[b.Name]))
				}
				m.must(&pb.Command{Body: &pb.Command_DeleteBackup{DeleteBackup: &pb.DeleteBackup{Name: b.Name, Uri: b.Uri, Files: backups[b.Name].Segments}}})
				delete(backups, b.Name)
			}
		case 5:
			for seg := range m.st.TableSegments(tab.Id) {
				m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: tab.Id, Segments: []string{seg.Name}}}})
				break
			}
		case 6, 7:
			m.must(&pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: tab.Name}}})
		case 8, 9:
			m.apply(randomUndrop(rng, m.st))
		default:
			var err error
			if m.st, err = Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil {
				t.Fatal(err)
			}
		}
		m.checkFiles(backups, ever)
	}
}

func (m *machine) checkFiles(backups map[string]*pb.Manifest, ever map[string]bool) {
	had, deleted := map[string]bool{}, map[string]bool{}
	all := slices.AppendSeq(slices.Collect(m.st.Segments()), m.st.DroppedSegments())
	for _, b := range backups {
		all = append(all, b.Segments...)
	}
	for _, seg := range all {
		had[seg.Uri], ever[seg.Uri] = true, true
	}
	for file := range m.st.ReleasedFiles() {
		deleted[file.Uri] = true
	}
	for uri := range ever {
		if had[uri] == deleted[uri] {
			m.t.Fatalf("entry %d: file %s: referenced = %v, deleted = %v", m.index, uri, had[uri], deleted[uri])
		}
	}
}

// A manifest whose files have been deleted is rejected and creates no table.
func TestStaleManifest(t *testing.T) {
	m := newMachine(t)
	m.must(bareTable("t"))
	tab := m.st.TableOfType("t", "OFFLINE")
	m.loadFile(tab)
	manifest := m.manifestOf(tab)
	m.must(deleteForGood("t"))
	m.rejected(api.ErrConflict, "was deleted concurrently", adoption("u", manifest))
	m.rejected(api.ErrConflict, "was deleted concurrently", &pb.Command{Body: &pb.Command_PutBackup{
		PutBackup: &pb.PutBackup{Backup: &pb.Backup{Name: "b", Uri: "u"}, Files: manifest.Segments},
	}})
}

// A clone of a clone inherits the record of loaded input files, so it does not load them again.
func TestCloneKnowsLoadedFiles(t *testing.T) {
	m := newMachine(t)
	m.must(bareTable("t"))
	file := m.index
	m.loadFile(m.st.TableOfType("t", "OFFLINE"))
	m.must(adoption("u", m.manifestOf(m.st.TableOfType("t", "OFFLINE"))))
	m.must(adoption("v", m.manifestOf(m.st.TableOfType("u", "OFFLINE"))))
	if got := m.st.LoadedFiles(m.st.TableOfType("v", "OFFLINE").Id, []uint64{file, 1, 99, 1}); got[0].State != FileLoaded || got[1].State != FileNew {
		t.Errorf("%+v", got)
	}
}

// A manifest can come from another cluster, whose log indexes would hide the later purges of this one.
func TestRestoreReplacesPurgedIndex(t *testing.T) {
	m := newMachine(t)
	manifest := m.manifestOf(m.st.Table(m.table()))
	manifest.Partitions[0].PurgedIndex = 1 << 40
	restore := adoption("restored", manifest)
	restore.GetBatch().Commands[0].GetCreateTable().Table.Type = "REALTIME"
	m.must(restore)
	if p := m.st.Partition(m.st.TableByName("restored").Id, manifest.Partitions[0].Id); p.PurgedIndex != m.index {
		t.Errorf("at index %d, the partition is %v", m.index, p)
	}
}

// A multipart command takes effect only when its parts are joined. The parts survive a snapshot and
// are removed by the join.
func TestCommandInParts(t *testing.T) {
	m := newMachine(t)
	raw, err := proto.Marshal(bareTable("t"))
	if err != nil {
		t.Fatal(err)
	}
	part := func(key string, n uint32, data []byte) *pb.Command {
		return &pb.Command{Body: &pb.Command_PutPart{PutPart: &pb.CommandPart{Key: key, Number: n, Data: data}}}
	}
	join := func(key string, parts uint32) *pb.Command {
		return &pb.Command{Body: &pb.Command_JoinParts{JoinParts: &pb.JoinParts{Key: key, Parts: parts}}}
	}
	m.must(part("a", 0, raw[:5]))
	m.must(part("b", 0, raw[:5]))
	m.rejected(api.ErrConflict, "part 2 of 2 of a multipart command is missing", join("a", 2))
	m.rejected(api.ErrInvalid, "could not reassemble", join("b", 1))
	m.must(join("b", 0))
	m.must(part("a", 1, raw[5:]))
	if m.st, err = Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil || m.st.TableByName("t") != nil {
		t.Fatalf("before the last entry: %v", err)
	}
	m.must(join("a", 2))
	if m.st.TableByName("t") == nil || countRecords(m.st.parts.Snapshot) > 0 {
		t.Errorf("%d parts are left, the table is %v", countRecords(m.st.parts.Snapshot), m.st.TableByName("t"))
	}
	m.must(part("forgotten", 0, raw))
	later := part("c", 0, raw)
	later.TimeMicros = math.MaxInt64
	if next, _ := m.st.Apply(m.index+1, later); countRecords(next.parts.Snapshot) != 1 {
		t.Error("the parts of an abandoned command were not dropped")
	}
}

// A manifest has the rows that a TRUNCATE removes after the seal, so its sequences must not have that restart.
func TestManifestIgnoresLaterRestart(t *testing.T) {
	m := newMachine(t)
	create := bareTable("t")
	create.GetCreateTable().Table.Schema.Columns[0].Computed = "nextval('public.s')"
	m.must(create)
	table := m.st.TableByName("t").Id
	m.must(putObject(&pb.SQLObject{Kind: "sequence", Name: "s", Uses: []uint32{table}, Definition: []byte("sealed"), Allocated: 32}, 0))
	seal := &pb.Seal{}
	if err := proto.Unmarshal(m.must(&pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: table}}}).Response, seal); err != nil {
		t.Fatal(err)
	}
	m.must(putObject(&pb.SQLObject{Id: m.st.Sequence("s").Id, Kind: "sequence", Name: "s", Uses: []uint32{table}, Definition: []byte("restarted")}, 1))
	manifest, err := m.st.Manifest(seal)
	if got := manifest.GetOwnedSequences(); err != nil || len(got) != 1 || string(got[0].Definition) != "sealed" || got[0].Allocated != 32 {
		t.Errorf("got %v, %v; want the sequence as it was at the seal", got, err)
	}
}
