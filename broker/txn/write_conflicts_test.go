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

func TestBlocksShareTheirSchema(t *testing.T) {
	var s WriteSet
	for i := range 30 {
		own := make([]byte, 1<<20)
		own[0] = byte(i / 10) // three versions of two tables
		s.add(0, Change{Block: &pb.WriteBlock{TableId: uint32(i % 2), Schema: own}})
	}
	copies := map[*byte]bool{}
	for _, c := range s.changes {
		copies[&c.Block.Schema[0]] = true
	}
	if len(copies) != 6 || s.Bytes()>>20 != 6 {
		t.Errorf("6 schemas of 1 MiB have %d copies, and count as %d bytes", len(copies), s.Bytes())
	}
}
