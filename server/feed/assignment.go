package feed

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// assignPartitions divides stream partitions among servers, so that their partition counts differ
// by at most one. It uses rendezvous hashing with bounded loads, so few partitions move when a
// server joins or leaves. The hash includes the table ID, so that the extra partitions of different
// tables go to different servers.
func assignPartitions(table uint32, partitions []uint32, servers []string) map[string][]uint32 {
	type pair struct {
		weight    uint64
		partition uint32
		server    string
	}
	var pairs []pair
	var key []byte
	for _, p := range partitions {
		for _, s := range servers {
			key = append(binary.BigEndian.AppendUint64(key[:0], uint64(table)<<32|uint64(p)), s...)
			pairs = append(pairs, pair{xxhash.Sum64(key), p, s})
		}
	}
	slices.SortFunc(pairs, func(a, b pair) int { return cmp.Compare(a.weight, b.weight) })
	share, remainder := len(partitions)/len(servers), len(partitions)%len(servers)
	out, assigned := map[string][]uint32{}, map[uint32]bool{}
	for _, x := range pairs {
		load := len(out[x.server])
		if assigned[x.partition] || load > share || load == share && remainder == 0 {
			continue
		}
		if load == share {
			remainder--
		}
		out[x.server], assigned[x.partition] = append(out[x.server], x.partition), true
	}
	return out
}
