package scatter

import "github.com/alluviumdb/alluvium/query/plan"

// maxInlineRows is the table size up to which a scan costs no more than handing it to another
// goroutine.
const maxInlineRows = 1 << 16

// Near implements rel.Leaves. It reports whether the leaf reads a small table on in-process
// servers.
func (r *runner) Near(leaf *plan.Leaf) bool {
	st := r.pinned()
	s := r.s.router.Statistics(st, leaf.Table.ID, r.s.streamSizes.end)
	if leaf.Offline != nil || s == nil || s.Rows() > maxInlineRows {
		return false
	}
	for _, instance := range r.s.router.Servers(st, []uint32{leaf.Table.ID}) {
		srv, err := r.s.servers.Server(st, instance)
		if _, far := srv.(*remote); far || err != nil {
			return false
		}
	}
	return true
}
