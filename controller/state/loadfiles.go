package state

import (
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// FileState tells whether a file is in a table.
type FileState uint8

// The states of a file.
const (
	FileNew FileState = iota
	// FileLoaded is a file whose rows are in the table.
	FileLoaded
	// FileChanged is one that was loaded when it had other content.
	FileChanged
)

// LoadedFile is what a table knows of a file.
type LoadedFile struct {
	State FileState
	Load  uint64 // the latest that brought it, 0 for a new file
}

// LoadedFiles looks up files as Load.files names them. A file counts as long as
// any row of its load may be there, so that loading what is new never doubles
// rows.
func (s *State) LoadedFiles(tableID uint32, files []uint64) []LoadedFile {
	out := make([]LoadedFile, len(files)/2)
	at := make(map[uint64][]int, len(out))
	for i := range out {
		at[files[2*i]] = append(at[files[2*i]], i)
	}
	visible := s.visibleLoads(tableID)
	for l := range s.TableLoads(tableID) {
		if l.Status != pb.LoadStatus_LOAD_COMMITTED || l.Segments > 0 && !visible[l.Id] {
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

// SegmentsOfFile returns the visible segments with rows of loads that brought only the file with that hash of its place.
// mixed tells that some have rows of other loads too.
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
		if from := originsOf(seg); api.Visible(seg) && slices.ContainsFunc(from, func(id uint64) bool { return loads[id] }) {
			out, mixed = append(out, seg), mixed || len(from) > 1
		}
	}
	return out, mixed
}

// visibleLoads returns the loads of which queries see rows.
func (s *State) visibleLoads(tableID uint32) map[uint64]bool {
	out := map[uint64]bool{}
	for seg := range s.TableSegments(tableID) {
		if api.Visible(seg) {
			for _, id := range originsOf(seg) {
				out[id] = true
			}
		}
	}
	return out
}

// checkFiles refuses to add files that another load brought meanwhile.
func (s *State) checkFiles(l *pb.Load) error {
	if l.Mode != pb.LoadMode_LOAD_APPEND || l.Again {
		return nil
	}
	for _, f := range s.LoadedFiles(l.TableId, l.Files) {
		if f.State == FileLoaded {
			return conflict("some of these files were loaded concurrently by load %d while load %d was in progress", f.Load, l.Id)
		}
	}
	return nil
}
