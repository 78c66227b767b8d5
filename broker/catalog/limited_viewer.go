package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// limitedViewer is a session as a system table sees it from within other users' views and functions.
type limitedViewer struct {
	Viewer
	privileges *access.EffectivePrivileges
}

func (v limitedViewer) Privileges() *access.EffectivePrivileges { return v.privileges }

// LimitRelation returns a copy of the virtual relation r that shows only what the session and all of the given
// authors may see.
func LimitRelation(r *plan.Relation, authors []*access.EffectivePrivileges) *plan.Relation {
	limit := func(ctx *fn.Context) *fn.Context {
		viewer := limitedViewer{ctx.Session.(Viewer), sessionPrivileges(ctx)}
		for _, author := range authors {
			viewer.privileges = viewer.privileges.LimitedTo(author)
		}
		limited := *ctx
		limited.Session = viewer
		return &limited
	}
	// The copy has no lookups, so that it has few ways to return rows, and a new one cannot escape the limit.
	v := r.Virtual
	limited := &plan.Virtual{Schema: v.Schema, Name: v.Name, OID: v.OID, Cols: v.Cols}
	if v.Scan != nil {
		limited.Scan = func(ctx *fn.Context, need []int) (*column.Batch, error) { return v.Scan(limit(ctx), need) }
	}
	if v.Batches != nil {
		limited.Batches = func(ctx *fn.Context, need []int) func() (*column.Batch, error) { return v.Batches(limit(ctx), need) }
	}
	if v.Where != nil {
		limited.Where = func(ctx *fn.Context, need []int, filter plan.Expr) (func() (*column.Batch, error), error) {
			return v.Where(limit(ctx), need, filter)
		}
	}
	out := *r
	out.Virtual = limited
	return &out
}

// runsOwnSQL reports whether there is a session, and no other user wrote the SQL that reads the system table.
// Only then may the table show the session's own statements and usage.
func runsOwnSQL(ctx *fn.Context) bool {
	privileges := sessionPrivileges(ctx)
	return ctx.Session != nil && (privileges == nil || privileges.Author() == nil)
}

// can reports whether the session and the authors of its SQL may perform a cluster-wide action.
func can(ctx *fn.Context, action access.Action) bool {
	privileges := sessionPrivileges(ctx)
	return privileges != nil && privileges.Can(action)
}
