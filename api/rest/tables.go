package rest

import (
	"context"
	"fmt"
	"net/url"
)

// TablePath returns the escaped path of a table in the /v1 API.
func TablePath(table string) string { return "/v1/tables/" + url.PathEscape(table) }

// Backups lists the backups of all tables.
func (c *Client) Backups(ctx context.Context) ([]Backup, error) {
	var res struct{ Backups []Backup }
	err := c.Do(ctx, "GET", "/v1/backups", nil, &res)
	return res.Backups, err
}

// PurgeResult is the response to Purge. A dry run has no Job and counts the matching rows, in total
// and by segment. HeldBy lists the tables, backups and clusters that still reference the rows.
type PurgeResult struct {
	Job      *Job              `json:"job"`
	Rows     uint64            `json:"rows"`
	Segments map[string]uint64 `json:"segments"`
	HeldBy   []string          `json:"heldBy"`
}

// Purge starts a job that permanently removes the rows that match an SQL predicate.
func (c *Client) Purge(ctx context.Context, table, where string, dryRun bool) (res PurgeResult, err error) {
	err = c.Call(ctx, "POST", TablePath(table)+"/purge", map[string]any{"where": where, "dryRun": dryRun}, &res)
	return res, err
}

// PurgeForErasure is like Purge but returns the job's ID. filtered declares that the table already
// filters out the matching rows during ingestion.
func (c *Client) PurgeForErasure(ctx context.Context, table, where string, filtered bool) (string, error) {
	var res struct{ Job Job }
	err := c.Call(ctx, "POST", TablePath(table)+"/purge", map[string]any{"where": where, "keptOut": filtered}, &res)
	return res.Job.ID, err
}

// SeekTable moves the given partitions of a table, or all if there are none, to a stream position:
// smallest, largest, a timestamp or offset:<position>.
func (c *Client) SeekTable(ctx context.Context, table, position string, partitions []uint, dryRun bool) (res SeekResult, err error) {
	path := fmt.Sprintf("%s/offsets?dryRun=%t", TablePath(table), dryRun)
	err = c.Call(ctx, "POST", path, map[string]any{"to": position, "partitions": partitions}, &res)
	return res, err
}

// Backup describes a table backup. CreatedMillis is in Unix milliseconds.
type Backup struct {
	Name, Table, User     string
	CreatedMillis         int64
	Segments, Rows, Bytes int64
}

// SeekResult describes how SeekTable moves each partition. If records are replayed, Load is the ID of
// the load that will replace Rows existing rows.
type SeekResult struct {
	DryRun bool
	Load   uint64
	Rows   int64
	Moves  []struct {
		Name, Action, From, To, Note, Problem string
		Records, Rows                         int64
		Segments                              []string
	}
}
