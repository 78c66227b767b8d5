package state

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// FileState is the load status of an input file.
type FileState uint8

// The states of a file.
const (
	FileNew FileState = iota
	// FileLoaded is a file that must not be loaded again.
	FileLoaded
	// FileChanged is a file that has changed since it was loaded.
	FileChanged
)

// LoadedFile is the result of looking up an input file in a table's loads.
type LoadedFile struct {
	State FileState
	Load  uint64 // ID of the load; 0 for a new file
}

// LoadedFiles looks up files, given as pairs of location hash and content hash. A file counts as
// loaded while any row of its load may be visible, so that incremental loads never duplicate rows.
// In a table that appends the files of a directory, it also does after its rows have been removed.
func (s *State) LoadedFiles(tableID uint32, files []uint64) []LoadedFile {
	out := make([]LoadedFile, len(files)/2)
	at := make(map[uint64][]int, len(out))
	for i := range out {
		at[files[2*i]] = append(at[files[2*i]], i)
	}
	visible, remembers := s.visibleLoads(tableID), s.remembersFiles(tableID)
	for l := range s.TableLoads(tableID) {
		counts := l.Segments == 0 && !l.Superseded || visible[l.Id] || outlivesSegments(l, remembers)
		if l.Status != pb.LoadStatus_LOAD_COMMITTED || !counts {
			continue
		}
		for k := 0; k+1 < len(l.Files); k += 2 {
			for _, i := range at[l.Files[k]] {
				switch {
				case l.Files[k+1] == files[2*i+1]:
					out[i] = LoadedFile{FileLoaded, l.Id}
				case out[i].State == FileNew:
					out[i] = LoadedFile{FileChanged, l.Id}
				}
			}
		}
	}
	return out
}

// remembersFiles reports whether a table appends the files of input directories. Its scheduled load would
// bring removed rows back if the table forgot their files. A suspended schedule makes no difference.
// A temporal table remembers them too, because loading a file again would revert later corrections.
func (s *State) remembersFiles(tableID uint32) bool {
	tab := s.Table(tableID)
	def, err := clusterstate.DecodeTable(tab)
	return tab.GetTemporal() || err == nil && def.Config.Batch != nil && !def.Config.Batch.Refresh
}

// hasLoadedFiles reports whether l has added the rows of input files. A pushed segment is not one.
func hasLoadedFiles(l *pb.Load) bool {
	return l.Status == pb.LoadStatus_LOAD_COMMITTED && len(l.Files) > 0 && l.Mode != pb.LoadMode_LOAD_REPLACE_SEGMENTS
}

// outlivesSegments reports whether the files of l stay loaded once its segments are gone. remembers is the
// result of remembersFiles.
func outlivesSegments(l *pb.Load, remembers bool) bool {
	return hasLoadedFiles(l) && (remembers || l.RowsMoved)
}

// noteMovedRows sets Load.RowsMoved for a segment that is leaving its table. UPDATE and ALTER TABLE delete
// rows and insert them again, and the state cannot tell that from a DELETE.
func (t *tx) noteMovedRows(seg *pb.Segment) {
	if len(seg.DeleteBitmaps) == 0 || !clusterstate.Visible(seg) {
		return
	}
	for _, id := range originsOf(seg) {
		if l := t.Load(id); l != nil && hasLoadedFiles(l) {
			t.setRowsMoved(l, true)
		}
	}
}

// forgetMovedRows clears Load.RowsMoved for a table that has lost all of its rows. It also supersedes the
// replacements without new segments, which have no segment whose removal would prevent a revert.
func (t *tx) forgetMovedRows(tableID uint32) {
	for _, l := range slices.Collect(t.TableLoads(tableID)) {
		t.setRowsMoved(l, false)
		if l.Mode == pb.LoadMode_LOAD_REPLACE_SEGMENTS && l.Status == pb.LoadStatus_LOAD_COMMITTED && l.Segments == 0 && !l.Superseded {
			l = clone(l)
			l.Superseded = true
			t.work.SetLoad(l)
		}
	}
}

func (t *tx) setRowsMoved(l *pb.Load, moved bool) {
	if l.RowsMoved != moved {
		l = clone(l)
		l.RowsMoved, l.Superseded = moved, l.Superseded || !moved
		t.work.SetLoad(l)
	}
}

// maxForgottenFiles limits the size of a BeginLoad command. It exceeds the files that a scheduled load adds.
const maxForgottenFiles = 10_000

// ForgettableFiles returns BeginLoad.ForgetFiles for a table whose input directories hold the files
// with the listed location hashes. The state thus grows with the directories, not with the table's age.
func (s *State) ForgettableFiles(tableID uint32, listed map[uint64]bool) (locations []uint64) {
	for _, l := range s.expiredLoads(tableID) {
		for file := range slices.Chunk(l.Files, 2) {
			if !listed[file[0]] && len(locations) < maxForgottenFiles {
				locations = append(locations, file[0])
			}
		}
	}
	return locations
}

// SegmentsOfFile returns the visible segments that hold the rows of one input file, identified by
// the hash of its location. It considers only loads that consisted of that file alone. mixed is
// true if a segment has rows from several loads.
func (s *State) SegmentsOfFile(tableID uint32, place uint64) (out []*pb.Segment, mixed bool) {
	loads := map[uint64]bool{}
	for l := range s.TableLoads(tableID) {
		if len(l.Files) == 2 && l.Files[0] == place {
			loads[l.Id] = true
		}
	}
	if len(loads) == 0 {
		return nil, false
	}
	for seg := range s.TableSegments(tableID) {
		if from := originsOf(seg); clusterstate.Visible(seg) && slices.ContainsFunc(from, func(id uint64) bool { return loads[id] }) {
			out, mixed = append(out, seg), mixed || len(from) > 1
		}
	}
	return out, mixed
}

// visibleLoads returns the IDs of the loads that have visible segments. It includes the file loads whose rows
// have expired into a materialized view, which would count them twice if the files were loaded again.
func (s *State) visibleLoads(tableID uint32) map[uint64]bool {
	out := map[uint64]bool{}
	if len(s.FrozenInto(tableID)) > 0 {
		for l := range s.TableLoads(tableID) {
			out[l.Id] = l.Status == pb.LoadStatus_LOAD_COMMITTED && !l.Superseded && len(l.Files) > 0
		}
	}
	for seg := range s.TableSegments(tableID) {
		if clusterstate.Visible(seg) {
			for _, id := range originsOf(seg) {
				out[id] = true
			}
		}
	}
	return out
}

// checkFiles rejects an append whose files were loaded concurrently.
func (s *State) checkFiles(l *pb.Load) error {
	if l.Mode != pb.LoadMode_LOAD_APPEND || l.AllowReload {
		return nil
	}
	for _, f := range s.LoadedFiles(l.TableId, l.Files) {
		if f.State == FileLoaded {
			return apierr.Conflict("some of these files were loaded concurrently by load %d while load %d was in progress", f.Load, l.Id)
		}
	}
	return nil
}

// commitFileRecord commits the load that a commit to a temporal table names. The rows of such a load arrive through
// SQL, and the load only records their files. Both thus take effect together. The load's key is the commit's token,
// but that does not identify the files, because a client can reuse the token of an attempt that has failed.
func (t *tx) commitFileRecord(c *pb.CommitWrites) error {
	id := c.Info.GetLoad()
	if id == 0 {
		return nil
	}
	l := t.Load(id)
	at := slices.IndexFunc(c.Tables, func(w *pb.TableWrites) bool { return w.TableId == l.GetTableId() })
	if at < 0 || !t.Table(l.TableId).GetTemporal() || l.Status != pb.LoadStatus_LOAD_OPEN || l.Mode != pb.LoadMode_LOAD_APPEND || l.Key != c.Info.Token {
		return apierr.Conflict("load %d is no longer open, or is not for the table and the token of this commit", id)
	}
	if err := t.checkFiles(l); err != nil {
		return err
	}
	l = clone(l)
	l.Status, l.TouchedMicros, l.FinishedMicros = pb.LoadStatus_LOAD_COMMITTED, t.cmd.TimeMicros, t.cmd.TimeMicros
	for _, b := range c.Tables[at].Blocks {
		l.Rows += b.Rows
	}
	t.work.SetLoad(l)
	return nil
}
