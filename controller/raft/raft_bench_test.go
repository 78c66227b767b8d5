package raft

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// BenchmarkApply measures one command through the log of a single voter, with
// its fsync.
func BenchmarkApply(b *testing.B) {
	n := open(b, Config{ID: "a", Dir: b.TempDir()})
	lead(b, n)
	raw, err := proto.Marshal(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "k", Value: "v"}}})
	if err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	for b.Loop() {
		if _, err := n.Apply(b.Context(), raw); err != nil {
			b.Fatal(err)
		}
	}
}
