package probe

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
)

// search is a probe row of a semi or anti join that has no match yet, with its untested build rows.
type search struct {
	row  uint32
	next uint32   // the next build row with the same key, or join.None
	band []uint32 // the candidates of the band index, which replace next
}

// take removes and returns the next untested build row, or join.None.
func (s *search) take(table *join.Table) uint32 {
	r := s.next
	if len(s.band) > 0 {
		r, s.band = s.band[0], s.band[1:]
	} else if r != join.None {
		s.next = table.Next(r)
	}
	return r
}

// joinSemi runs a semi or anti join with a residual predicate. A probe row needs only one match, but its
// key may have thousands of build rows. These are tested in rounds of doubling size, which evaluates at most
// twice as many pairs as stopping at the first match would.
func (run *Run) joinSemi(st *stage, c *scan.Chunk) error {
	x := &st.pairs
	x.matched = append(x.matched[:0], make([]bool, c.N)...)
	x.searches = x.searches[:0]
	for i, r := range st.first[:c.N] {
		if r != join.None {
			x.searches = append(x.searches, search{row: uint32(i), next: r})
		}
	}
	tryBand := st.band != nil
	for size := 1; len(x.searches) > 0; size *= 2 {
		if tryBand && st.bandPays() {
			if index := run.prepareBand(st, c); index != nil {
				for k, s := range x.searches {
					x.searches[k] = search{row: s.row, next: join.None, band: index.candidates(st.first[s.row], x.lower, x.upper, int(s.row))}
				}
			}
			tryBand = false
		}
		if err := run.searchRound(st, c, size); err != nil {
			return err
		}
		x.searches = slices.DeleteFunc(x.searches, func(s search) bool { return x.matched[s.row] || s.next == join.None && len(s.band) == 0 })
	}
	pos := st.pos[:0]
	for i, matched := range x.matched {
		if matched == (st.Kind == plan.JoinSemi) {
			pos = append(pos, uint32(i))
		}
	}
	return run.output(st, c, pos, nil)
}

// searchRound tests up to size build rows for each search.
func (run *Run) searchRound(st *stage, c *scan.Chunk, size int) error {
	x := &st.pairs
	for k := range x.searches {
		s := &x.searches[k]
		for range size {
			r := s.take(st.Table)
			if r == join.None {
				break
			}
			x.pos[x.n], x.with[x.n] = s.row, r
			if x.n++; x.n == scan.ChunkRows {
				if err := run.markMatches(st, c); err != nil {
					return err
				}
			}
		}
	}
	return run.markMatches(st, c)
}

// markMatches evaluates the buffered pairs and records the probe rows that match.
func (run *Run) markMatches(st *stage, c *scan.Chunk) error {
	good, err := run.testPairs(st, c)
	for _, k := range good {
		st.pairs.matched[st.pairs.pos[k]] = true
	}
	return err
}
