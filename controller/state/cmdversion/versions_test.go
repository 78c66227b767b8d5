package cmdversion

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// TestUnknownCommand checks that Check rejects a command type that only a newer release knows.
func TestUnknownCommand(t *testing.T) {
	raw, err := proto.Marshal(&pb.Command{Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	cmd := &pb.Command{}
	if err := proto.Unmarshal(append(raw, 0x82, 0x7d, 0), cmd); err != nil { // field 2000, empty message
		t.Fatal(err)
	}
	if err := Check(1, cmd); err == nil {
		t.Error("a command of an unknown kind is applied")
	}
	for _, part := range []*pb.Command{cmd, {Version: Newest + 1}} {
		batch := &pb.Batch{Commands: []*pb.Command{{Version: 1}, part}}
		if err := Check(1, &pb.Command{Version: 1, Body: &pb.Command_Batch{Batch: batch}}); err == nil {
			t.Errorf("a batch with the part %v is applied", part)
		}
	}
	if err := Check(1, &pb.Command{Version: 1}); err != nil {
		t.Errorf("a command without a body: %v", err)
	}
}
