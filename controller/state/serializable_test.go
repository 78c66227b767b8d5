package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestValidateReadsRejectsStreamTables(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	m.must(createTable("t", "a"))
	validate := func(table uint32) *pb.Command {
		reads := &pb.ValidateReads{Tables: []*pb.TableRead{{TableId: table, Index: m.index}}}
		return &pb.Command{Body: &pb.Command_ValidateReads{ValidateReads: reads}}
	}
	m.rejected(api.ErrUnsupported, "populated from a stream", validate(1))
	m.rejected(api.ErrConflict, "dropped", validate(2))
}
