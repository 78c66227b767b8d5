package txn

import (
	"encoding/binary"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// MaxListedKeys bounds the key hashes in a commit. A commit with more keys conflicts with every
// concurrent commit that adds rows to the table.
const MaxListedKeys = 100_000

// SortedHashes sorts hashes in place and encodes them for pb.KeyWrites.
func SortedHashes(hashes []uint64) []byte {
	slices.Sort(hashes)
	out := make([]byte, 0, 8*len(hashes))
	for _, h := range hashes {
		out = binary.LittleEndian.AppendUint64(out, h)
	}
	return out
}

// MergeKeys combines the key hashes of several statements. It ignores nil entries and may modify
// list.
func MergeKeys(list ...*pb.KeyWrites) *pb.KeyWrites {
	list = slices.DeleteFunc(list, func(k *pb.KeyWrites) bool { return k == nil })
	if len(list) < 2 {
		return append(list, nil)[0]
	}
	out, n := &pb.KeyWrites{Written: list[0].Written}, 0
	for _, k := range list {
		out.Written, out.Any, out.RequireNoInserts = min(out.Written, k.Written), out.Any || k.Any, out.RequireNoInserts || k.RequireNoInserts
		n += (len(k.Hashes) + len(k.Referenced) + len(k.Freed)) / 8
	}
	if out.Any = out.Any || n > MaxListedKeys; out.Any {
		return out
	}
	out.Hashes = mergeHashes(list, (*pb.KeyWrites).GetHashes)
	out.Referenced = mergeHashes(list, (*pb.KeyWrites).GetReferenced)
	out.Freed = mergeHashes(list, (*pb.KeyWrites).GetFreed)
	return out
}

func mergeHashes(list []*pb.KeyWrites, of func(*pb.KeyWrites) []byte) []byte {
	var hashes []uint64
	for _, k := range list {
		for h := of(k); len(h) > 0; h = h[8:] {
			hashes = append(hashes, binary.LittleEndian.Uint64(h))
		}
	}
	return SortedHashes(hashes)
}
