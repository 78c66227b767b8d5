package catalog

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

func systemJobs(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "job_id", "kind", "subject", "status", "owner", "steps_done", "steps", "error", "created_at", "changed_at",
		"finished_at", "parameters", "progress")
	for _, j := range c.src.Jobs() {
		if clusterstate.JobQuotesValues(j.Kind) && !c.seesJobValues(ctx, j) {
			j.Parameters, j.Error = "", ""
		}
		r.Add(j.ID, j.Kind, j.Subject, j.Status, optional(j.Owner), j.Done, j.Total, optional(j.Error), j.Created, j.Changed, j.Finished,
			optional(j.Parameters), optional(j.Progress))
	}
	return r.Done(nil), nil
}

// seesJobValues reports whether the session may read all of a job's table. It goes by the table's ID, because
// another table may have taken the name in j.Subject.
func (c *Catalog) seesJobValues(ctx *fn.Context, j Job) bool {
	if rel := c.ByTableID(j.Table); rel != nil {
		return c.seesValues(ctx, rel.Raw)
	}
	return c.seesValues(ctx)
}
