package auditlog

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/audit"
)

func TestMergeBlocks(t *testing.T) {
	merged, data, err := mergeBlocks([]*pb.AuditBlock{
		{First: 1, Last: 2, Prev: "h0", Hash: "h2", MinMicros: 20, MaxMicros: 40, Data: audit.Pack([]byte("a\nb\n"))},
		{First: 3, Last: 3, Prev: "h2", Hash: "h3", MinMicros: 10, MaxMicros: 30, Data: audit.Pack([]byte("c\n"))},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := &pb.AuditBlock{First: 1, Last: 3, Prev: "h0", Hash: "h3", MinMicros: 10, MaxMicros: 40, Bytes: uint64(len(data)), TextBytes: 6}
	if !proto.Equal(merged, want) {
		t.Errorf("got %v, want %v", merged, want)
	}
	text, err := audit.Unpack(nil, data)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(text), "a\nb\nc\n"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
