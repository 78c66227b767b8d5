package txn

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestWriteSetCountsItsBlocks(t *testing.T) {
	var s WriteSet
	if s.add(0, Change{Block: &pb.WriteBlock{Schema: make([]byte, 1<<20)}}); s.Bytes() < 1<<20 {
		t.Errorf("a block with a schema of 1 MiB counts as %d bytes", s.Bytes())
	}
}
