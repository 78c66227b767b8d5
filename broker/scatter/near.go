package scatter

import "github.com/alluviumdb/alluvium/query/plan"

// nearRows is the number of rows of a table up to which reading it takes no longer than having
// somebody else do it.
const nearRows = 1 << 16

// Near implements rel.Leaves: a leaf over a small table that servers of this process read.
func (r *runner) Near(leaf *plan.Leaf) bool {
	st := r.pinned()
	s := r.s.router.Statistics(st, leaf.Table.ID)
	if leaf.Offline != nil || s == nil || s.Rows() > nearRows {
		return false
	}
	for _, instance := range r.s.router.Asked(st, []uint32{leaf.Table.ID}) {
		srv, err := r.s.servers.Server(st, instance)
		if _, far := srv.(*remote); far || err != nil {
			return false
		}
	}
	return true
}
