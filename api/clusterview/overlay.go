package clusterview

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Overlay is a list of uncommitted changes, whose tables have been decoded so that it is cheap to
// apply them to many states. It is immutable, and its zero value is empty.
type Overlay struct {
	Changes []*pb.Change
	decoded map[*pb.Table]*schema.Table // nil for a table that cannot be decoded
}

// NewOverlay returns the overlay of changes. It decodes only the tables that previous lacks.
func NewOverlay(changes []*pb.Change, previous Overlay) Overlay {
	o := Overlay{Changes: changes, decoded: map[*pb.Table]*schema.Table{}}
	for _, c := range changes {
		if t := c.GetTable(); t != nil && !c.Deleted {
			if o.decoded[t] = previous.decoded[t]; o.decoded[t] == nil {
				o.decoded[t], _ = clusterstate.DecodeTable(t) // Apply reports the error in Table.Err
			}
		}
	}
	return o
}

// Apply returns a private copy of s with the changes applied.
func (o Overlay) Apply(s *State) *State {
	return s.applyDecoded(&pb.WatchEvent{Index: s.Index, Changes: o.Changes}, o.decoded)
}
