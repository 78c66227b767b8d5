package main

import (
	"context"
	"fmt"
	"net/url"
)

// ApplyOptions control Apply.
type ApplyOptions struct {
	DryRun bool // only compute the changes
	Prune  bool // delete objects that are not among the documents
	Force  bool // allow dropping columns
}

// Apply atomically changes the cluster to match the documents.
func (c *client) Apply(ctx context.Context, docs []document, opt ApplyOptions) (*ApplyResult, error) {
	res := &ApplyResult{}
	path := fmt.Sprintf("/v1/apply?dryRun=%t&prune=%t&force=%t", opt.DryRun, opt.Prune, opt.Force)
	return res, c.Call(ctx, "POST", path, map[string]any{"documents": docs}, res)
}

// Backups lists the backups of all tables.
func (c *client) Backups(ctx context.Context) ([]Backup, error) {
	var res struct{ Backups []Backup }
	err := c.do(ctx, "GET", "/v1/backups", nil, &res)
	return res.Backups, err
}

// Jobs lists jobs, newest first. An empty table or kind matches all jobs.
func (c *client) Jobs(ctx context.Context, table, kind string) ([]job, error) {
	var res struct{ Jobs []job }
	err := c.do(ctx, "GET", "/v1/jobs?"+url.Values{"table": {table}, "kind": {kind}}.Encode(), nil, &res)
	return res.Jobs, err
}

// RunTask plans a background task and, unless dryRun is set, starts it. The settings override those
// in the table config.
func (c *client) RunTask(ctx context.Context, taskType, table string, settings map[string]string, dryRun bool) (res Task, err error) {
	err = c.Call(ctx, "POST", "/v1/tasks", map[string]any{"type": taskType, "table": table, "settings": settings, "dryRun": dryRun}, &res)
	return res, err
}

// Task returns the task that a job runs.
func (c *client) Task(ctx context.Context, jobID string) (res Task, err error) {
	err = c.do(ctx, "GET", "/v1/jobs/"+url.PathEscape(jobID)+"/pieces", nil, &res)
	return res, err
}

// PurgeResult is the response to Purge. A dry run has no Job and counts the matching rows, in total
// and by segment. HeldBy lists the tables, backups and clusters that still reference the rows.
type PurgeResult struct {
	Job      *job              `json:"job"`
	Rows     uint64            `json:"rows"`
	Segments map[string]uint64 `json:"segments"`
	HeldBy   []string          `json:"heldBy"`
}

// Purge starts a job that permanently removes the rows that match an SQL predicate.
func (c *client) Purge(ctx context.Context, table, where string, dryRun bool) (res PurgeResult, err error) {
	err = c.Call(ctx, "POST", tablePath(table)+"/purge", map[string]any{"where": where, "dryRun": dryRun}, &res)
	return res, err
}

// PurgeForErasure is like Purge but returns the job's ID. filtered declares that the table already
// filters out the matching rows during ingestion.
func (c *client) PurgeForErasure(ctx context.Context, table, where string, filtered bool) (string, error) {
	var res struct{ Job job }
	err := c.Call(ctx, "POST", tablePath(table)+"/purge", map[string]any{"where": where, "keptOut": filtered}, &res)
	return res.Job.ID, err
}

// SeekTable moves the given partitions of a table, or all if there are none, to a stream position:
// smallest, largest, a timestamp or offset:<position>.
func (c *client) SeekTable(ctx context.Context, table, position string, partitions []uint, dryRun bool) (res SeekResult, err error) {
	path := fmt.Sprintf("%s/offsets?dryRun=%t", tablePath(table), dryRun)
	err = c.Call(ctx, "POST", path, map[string]any{"to": position, "partitions": partitions}, &res)
	return res, err
}

// Overview summarizes a cluster.
type Overview struct {
	Controllers, Brokers, Servers, Minions []struct {
		ID, Build string
		Tags      []string
		Alive     bool
	}
	Tables []struct {
		Name, Type  string
		Segments    int
		Rows, Bytes int64
	}
	Tenants []struct {
		Name             string
		Brokers, Servers int
	}
}

// Overview returns the cluster's instances, tables and tenants.
func (c *client) Overview(ctx context.Context) (res Overview, err error) {
	err = c.do(ctx, "GET", "/v1/overview", nil, &res)
	return res, err
}
