// Package blockarchive stores committed write blocks (rows written with SQL) in the deep store
// until their segment has been uploaded. controller/DESIGN.md explains its part in a restore.
//
// A pack is an object with consecutive blocks of one bucket of a table, which the row numbers identify:
//
//	writes/<cluster>/<table ID>/<first row>-<end row>-<fingerprint>.pack
//
// The key follows from the blocks, so a listing and the cluster state are enough to know which
// blocks are archived, and several processes can upload concurrently. The object is a sequence of
// length-prefixed (uvarint) fields: the ID and then the data of each block. It has no checksum of
// its own, because readers compare each block with the checksum in the cluster state.
package blockarchive

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

const packNameFormat = "%d/%016x-%016x-%016x.pack"

// pack describes an object that holds the rows [from, to) of a table.
type pack struct {
	cluster     string
	table       uint32
	from, to    uint64
	fingerprint uint64
	bytes       int64
}

func clusterPrefix(cluster string) string { return "writes/" + cluster + "/" }

func (p pack) key() string {
	return clusterPrefix(p.cluster) + fmt.Sprintf(packNameFormat, p.table, p.from, p.to, p.fingerprint)
}

func (p pack) spans(b *pb.WriteBlock) bool { return p.from <= b.FirstSeq && endRow(b) <= p.to }

func endRow(b *pb.WriteBlock) uint64 { return b.FirstSeq + b.Rows }

// fingerprint identifies the content of a pack beyond its row range. The block IDs matter because a
// cluster that was rolled back to an earlier state reuses row numbers. The encryption key matters
// because a restore must not depend on a key that has been rotated out.
func fingerprint(store objstore.Store, blocks []*pb.WriteBlock) uint64 {
	return xxhash.Sum64String(blocks[0].Id + "\x00" + blocks[len(blocks)-1].Id + "\x00" + store.ClusterKey())
}

// listPacks lists the pack objects of the given clusters, keyed by table ID. If tableDir is "", it
// lists all tables.
func listPacks(ctx context.Context, store objstore.Store, clusters []string, tableDir string) (map[uint32][]pack, error) {
	packs := map[uint32][]pack{}
	for _, cluster := range clusters {
		prefix := clusterPrefix(cluster)
		err := store.List(ctx, prefix+tableDir, func(info objstore.Info) error {
			p := pack{cluster: cluster, bytes: info.Bytes}
			_, err := fmt.Sscanf(strings.TrimPrefix(info.Key, prefix), packNameFormat, &p.table, &p.from, &p.to, &p.fingerprint)
			if err == nil && p.key() == info.Key {
				packs[p.table] = append(packs[p.table], p)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return packs, nil
}

func appendField(dst, field []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

func cutField(src []byte) (field, rest []byte, ok bool) {
	size, n := binary.Uvarint(src)
	if n <= 0 || size > uint64(len(src)-n) {
		return nil, nil, false
	}
	end := n + int(size)
	return src[n:end:end], src[end:], true
}

// decodePack returns the data of a pack's blocks by block ID, up to the first damaged length.
func decodePack(raw []byte) map[string][]byte {
	blocks := map[string][]byte{}
	for {
		id, rest, ok := cutField(raw)
		if !ok {
			return blocks
		}
		if blocks[string(id)], raw, ok = cutField(rest); !ok {
			return blocks
		}
	}
}

// Matches reports whether data has the checksum that the cluster state records for a block.
func Matches(b *pb.WriteBlock, data []byte) bool {
	return len(data) > 0 && crc32c.Sum(data) == b.Crc
}
