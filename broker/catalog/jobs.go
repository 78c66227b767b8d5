package catalog

import (
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Job is a long-running cluster operation. Times of events that have not happened are zero.
type Job struct {
	ID, Kind, Subject string
	Status            string // RUNNING, PAUSED, DONE, FAILED or CANCELLED
	Owner             string // "" for the cluster itself
	Done, Total       int64  // steps
	Error             string
	Created, Changed  time.Time
	Finished          time.Time
	// Parameters and Progress are JSON specific to Kind, or "".
	Parameters, Progress string
}

func systemJobs(c *Catalog, ctx *fn.Context, d *relDef) (*column.Batch, error) {
	r := newRowset(d, "job_id", "kind", "subject", "status", "owner", "steps_done", "steps", "error", "created_at", "changed_at",
		"finished_at", "parameters", "progress")
	for _, j := range c.src.Jobs() {
		if clusterstate.JobQuotesValues(j.Kind) && !c.seesValues(ctx, j.Subject) {
			j.Parameters, j.Error = "", ""
		}
		r.add(j.ID, j.Kind, j.Subject, j.Status, optional(j.Owner), j.Done, j.Total, optional(j.Error), j.Created, j.Changed, j.Finished,
			optional(j.Parameters), optional(j.Progress))
	}
	return r.done(nil), nil
}
