package tasks

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestBorrowedKey(t *testing.T) {
	f := func(fileOf, sse, key string, want bool) {
		t.Helper()
		seg := &pb.Segment{FileOf: fileOf, Encryption: "aws:kms", KmsKey: "arn:aws:kms:eu-west-1:111122223333:key/one"}
		if got := sharedFileHasOtherKey(seg, schema.Encryption{SSE: sse, KMSKey: key}); got != want {
			t.Errorf("file of %q, wanted %s %s: %v", fileOf, sse, key, got)
		}
	}
	f("s", "aws:kms", "two", true)
	f("s", "AES256", "", true)
	f("s", "aws:kms", "one", false)
	f("s", "", "", false)
	f("", "aws:kms", "alias/one", false) // a segment that owns its file is never reported
}

// Segments from batch loads must be rewritten in their own subtasks. The state machine does not let
// one subtask replace them together with segments from a stream or from SQL writes.
func TestRewriteKeepsSourcesApart(t *testing.T) {
	subtasks := Rewrite(1, []*pb.Segment{
		{Partition: 0}, {Partition: 1}, {Partition: clusterstate.WritePartition}, {Partition: clusterstate.LoadPartition},
		{Partition: clusterstate.LoadPartition},
	}, nil)
	if len(subtasks) != 3 || len(subtasks[0].Replaces) != 2 || len(subtasks[2].Replaces) != 2 {
		t.Errorf("units %+v", subtasks)
	}
}
