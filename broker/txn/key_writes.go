package txn

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// MaxListedKeys bounds the key hashes in a commit, which must fit in one message to a controller. A
// commit with more keys conflicts with every concurrent commit that adds rows to the table.
const MaxListedKeys = 4_000_000

// SortedHashes sorts hashes in place and encodes the distinct ones for pb.KeyWrites.
func SortedHashes(hashes []uint64) []byte {
	slices.Sort(hashes)
	out := make([]byte, 0, 8*len(hashes))
	for _, h := range slices.Compact(hashes) {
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
	out := &pb.KeyWrites{Written: list[0].Written}
	for _, k := range list {
		out.Written, out.RequireNoInserts = min(out.Written, k.Written), out.RequireNoInserts || k.RequireNoInserts
		out.Any, out.AnyFreed = out.Any || k.Any, out.AnyFreed || k.AnyFreed
		if k.ReferencedIndex > 0 && (out.ReferencedIndex == 0 || k.ReferencedIndex < out.ReferencedIndex) {
			out.ReferencedIndex = k.ReferencedIndex
		}
	}
	if out.Any = out.Any || countKeys(list...) > MaxListedKeys; !out.Any {
		out.Hashes = mergeHashes(list, (*pb.KeyWrites).GetHashes)
		out.Referenced = mergeHashes(list, (*pb.KeyWrites).GetReferenced)
	}
	out.Freed = mergeHashes(list, (*pb.KeyWrites).GetFreed)
	return out
}

// countKeys returns the number of hashes in list.
func countKeys(list ...*pb.KeyWrites) (n int) {
	for _, k := range list {
		n += (len(k.GetHashes()) + len(k.GetReferenced()) + len(k.GetFreed())) / 8
	}
	return n
}

// limitKeys replaces the longest lists of hashes with wildcards, until the tables together list at
// most MaxListedKeys.
func limitKeys(tables []*pb.TableWrites) {
	slices.SortStableFunc(tables, func(a, b *pb.TableWrites) int { return countKeys(a.Keys) - countKeys(b.Keys) })
	listed := 0
	for _, w := range tables {
		if listed += countKeys(w.Keys); listed > MaxListedKeys {
			k := w.Keys
			w.Keys = &pb.KeyWrites{
				Written: k.Written, RequireNoInserts: k.RequireNoInserts, ReferencedIndex: k.ReferencedIndex,
				Any: k.Any || len(k.Hashes)+len(k.Referenced) > 0, AnyFreed: k.AnyFreed || len(k.Freed) > 0,
			}
		}
	}
}

// Controllers keep the key hashes of the latest commits to temporal tables, and limit them only for each table.
// maxTemporalKeys limits those of all tables in a commit. The record of a table takes as much memory as temporalRecordKeys.
const maxTemporalKeys, temporalRecordKeys = 4 * clusterstate.MaxCommitKeys, 48

// limitTemporalKeys removes the pb.WriteBlock.KeyHashes of the tables that do not fit in maxTemporalKeys. Concurrent
// transactions then compare their reads with the stored rows, as they do after any large commit.
func limitTemporalKeys(tables []*pb.TableWrites) {
	room := maxTemporalKeys
	for _, w := range tables {
		keys := 0
		for _, b := range w.Blocks {
			keys += len(b.KeyHashes)
		}
		if keys > 0 && keys+temporalRecordKeys <= room {
			room -= keys + temporalRecordKeys
			continue
		}
		for i, b := range w.Blocks {
			if len(b.KeyHashes) > 0 {
				w.Blocks[i] = proto.CloneOf(b)
				w.Blocks[i].KeyHashes = nil
			}
		}
	}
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
