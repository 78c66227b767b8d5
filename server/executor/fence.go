package executor

import (
	"context"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// fence waits until this server's view has the table definition and the deletes that a fragment was
// planned with. It returns plan.ErrFenced on a timeout, or if the fragment comes from another
// cluster. Segments are checked separately, when they are acquired.
func (s *Service) fence(ctx context.Context, f *plan.Fragment) error {
	st := s.env.View.State()
	if want := f.Fence.Cluster; want != "" && st.ClusterID != "" && want != st.ClusterID {
		return sqlerr.New(sqlerr.IOError, "%w: server %s belongs to cluster %s, but the broker belongs to cluster %s",
			plan.ErrFenced, s.env.Instance.Id, st.ClusterID, want)
	}
	s.env.View.NoteCommitted(f.Fence.Index)
	if f.Leaf == nil || f.Leaf.Table == nil || hasDefinition(st, f) && st.Index >= f.Fence.DeleteIndex {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, s.env.WaitForSegments)
	defer cancel()
	// Also stop waiting once the view reaches the broker's log index. If the definition is still
	// missing then, a later change has removed it.
	st, err := s.env.View.WaitFor(wait, func(st *clusterview.State) bool {
		return st.Index >= f.Fence.Index || hasDefinition(st, f) && st.Index >= f.Fence.DeleteIndex
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return sqlerr.Canceled(ctx)
	}
	return sqlerr.New(sqlerr.IOError, "%w: server %s has applied the cluster state only up to log index %d, but table %q was changed at log index %d",
		plan.ErrFenced, s.env.Instance.Id, st.Index, f.Leaf.Table.Name, f.Fence.Index)
}

// hasDefinition reports whether st has the fragment's version of the table, or a later one.
func hasDefinition(st *clusterview.State, f *plan.Fragment) bool {
	t := st.Tables[f.Leaf.Table.ID]
	return t != nil && t.Def != nil && t.Def.Version >= f.Leaf.Table.Version
}
