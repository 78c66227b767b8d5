package exec

import "github.com/alluviumdb/alluvium/query/exec/scan"

// morselBlocks is the largest number of blocks in a morsel.
const morselBlocks = 4

// orderer is an operator that prefers a particular morsel order.
type orderer interface {
	orderMorsels(m []morsel)
}

func (q *query) morsels(segs []*segPlan) ([]morsel, float64) {
	var out []morsel
	// Adjacent blocks with few matches are normally merged. Keep them separate for a top-N, which
	// decides for each block whether it can be skipped.
	picks := len(q.sortKeys()) > 0
	work := 0.0
	for _, sp := range segs {
		work += sp.work()
		var blocks []scan.Block
		if sp.remote != nil {
			blocks = q.remoteBlocks(sp)
		} else {
			blocks = sp.blocks(!picks)
		}
		for len(blocks) > 0 {
			n := min(sp.morselBlocks(), len(blocks))
			out = append(out, morsel{sp: sp, blocks: blocks[:n]})
			blocks = blocks[n:]
		}
	}
	if o, ok := q.op.(orderer); ok {
		o.orderMorsels(out)
	}
	return out, work
}

// morsel is the unit of parallel work: some blocks of one segment.
type morsel struct {
	sp     *segPlan
	blocks []scan.Block
	// from and to restrict the morsel to the documents in [from, to). If to is 0, the blocks are
	// read in full.
	from, to uint32
	// docs replaces blocks in a morsel of deferredRows.
	docs []uint32
	// ahead is the prefetcher of a remote segment's data, or nil for a local segment. fetchGroup is
	// the index in ahead.groups of the data that this morsel reads.
	ahead      *readAhead
	fetchGroup int
}
