package txn

import (
	"slices"
	"testing"
	"unsafe"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestColumnsOfUncommittedDDLAreCharged(t *testing.T) {
	const columns = 1000
	s := &pb.Schema{Columns: slices.Repeat([]*pb.Column{{Id: 1, Name: "a"}}, columns)}
	res := &pb.ApplyDDLResponse{Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: &pb.Table{Schema: s}}}}}
	if got, least := estimateDDLBytes(res), int64(columns*(unsafe.Sizeof(pb.Column{})+unsafe.Sizeof(schema.Field{}))); got < least {
		t.Errorf("a table counts as %d bytes, but its columns take %d", got, least)
	}
}
