package catalog

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// All statements wait for a new snapshot, so it must resolve only the indexes of changed tables.
func TestSnapshotsShareUnchangedIndexes(t *testing.T) {
	a, b, c := schema.Field{ID: 1, Name: "a"}, schema.Field{ID: 2, Name: "b"}, schema.Field{ID: 3, Name: "c"}
	table := func(fields ...schema.Field) *schema.Table {
		return &schema.Table{ID: 1, Name: "t", Schema: &schema.Schema{Fields: fields}, Config: &schema.TableConfig{}}
	}
	object := func(include string) *pb.SQLObject {
		return &pb.SQLObject{Id: 2, Kind: KindIndex, Name: "x", Uses: []uint32{1}, Definition: []byte(`{"columns":["b"],"ids":[2],"include":[` + include + `]}`)}
	}
	var s *snapshot
	var last *index
	f := func(tab *schema.Table, o *pb.SQLObject, shared bool, want ...int16) {
		t.Helper()
		s = newSnapshot([]*schema.Table{tab}, 0, []*pb.SQLObject{o}, nil, s)
		_, x := s.indexOf(tableOID(2))
		if got := slices.Concat(x.columns, x.include); !slices.Equal(got, want) || (x == last) != shared {
			t.Errorf("columns %v, shared %t; want %v, %t", got, x == last, want, shared)
		}
		last = x
	}
	wide, narrow, o := table(a, b, c), table(b, c), object("3,1")
	f(wide, o, false, 2, 3, 1)
	f(wide, o, true, 2, 3, 1)
	f(narrow, o, false, 1, 2)
	f(narrow, o, true, 1, 2)
	f(narrow, object("2"), false, 1, 1)
}
