package scan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// JoinIndex maps a dictionary column of one segment to build rows. It represents a join that
// neither drops nor duplicates filtered rows, so build rows can be looked up on demand without a
// probe stage.
type JoinIndex struct {
	Col int
	// Rows maps each dictionary ID of column Col to its matching build row, with an extra last
	// entry for NULL. For large dictionaries, Table is probed by value instead. If both are nil,
	// the join has no JoinIndex, and its probe stage stores the build rows in each Chunk.
	Rows  []uint32
	Table Finder
}

// Finder is the hash table of a build side; see join.Table.First.
type Finder interface {
	First(keys []*column.Vector, dst []uint32)
}

// buildRowReader caches the build rows of the current chunk.
type buildRowReader struct {
	gen  uint64
	rows []uint32
	key  [1]*column.Vector // argument buffer for probing JoinIndex.Table without allocating
}

// hasJoinIndex reports whether the current segment has a JoinIndex for join.
func (r *Reader) hasJoinIndex(join int) bool {
	if join >= len(r.Segment.JoinIndexes) {
		return false
	}
	p := &r.Segment.JoinIndexes[join]
	return p.Rows != nil || p.Table != nil
}

// lookupBuildRows returns a chunk's build rows using the JoinIndex.
func (r *Reader) lookupBuildRows(join int, c *Chunk) []uint32 {
	for len(r.buildRows) <= join {
		r.buildRows = append(r.buildRows, buildRowReader{})
	}
	p := &r.buildRows[join]
	if p.rows == nil {
		p.rows = r.Buf.Uint32s(ChunkRows)
	}
	if p.gen != c.gen {
		p.gen = c.gen
		from := &r.Segment.JoinIndexes[join]
		if from.Table != nil {
			p.key[0], _ = r.Cols[from.Col].Read(r.Ctx, c) // dictionary reads never fail
			from.Table.First(p.key[:], p.rows[:c.N])
		} else {
			kernel.SetTable(p.rows[:c.N], r.Cols[from.Col].readNullIDs(c), from.Rows)
		}
	}
	return p.rows[:c.N]
}
