package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
)

// TablePath returns the escaped path of a table in the /v1 API.
func TablePath(table string) string { return "/v1/tables/" + url.PathEscape(table) }

// Backups lists the backups of all tables.
func (c *Client) Backups(ctx context.Context) ([]BackupInfo, error) {
	var res struct{ Backups []BackupInfo }
	err := c.Do(ctx, "GET", "/v1/backups", nil, &res)
	return res.Backups, err
}

// Purge starts a job that permanently removes the rows that match an SQL predicate.
func (c *Client) Purge(ctx context.Context, table, where string, dryRun bool) (res PurgeResponse, err error) {
	err = c.Call(ctx, "POST", TablePath(table)+"/purge", map[string]any{"where": where, "dryRun": dryRun}, &res)
	return res, err
}

// PurgeForErasure is like Purge but returns the job's ID. filtered declares that the table already
// filters out the matching rows during ingestion. The values of droppedColumns are removed from all rows.
func (c *Client) PurgeForErasure(ctx context.Context, table, where string, filtered bool, droppedColumns ...string) (string, error) {
	var res struct{ Job JobInfo }
	req := map[string]any{"where": where, "filtered": filtered}
	if len(droppedColumns) > 0 {
		req["droppedColumns"] = droppedColumns
	}
	err := c.Call(ctx, "POST", TablePath(table)+"/purge", req, &res)
	return res.Job.ID, err
}

// SeekTable moves the given partitions of a table, or all if there are none, to a stream position:
// smallest, largest, a timestamp or offset:<position>.
func (c *Client) SeekTable(ctx context.Context, table, position string, partitions []uint, dryRun bool) (res MovePlan, err error) {
	path := fmt.Sprintf("%s/offsets?dryRun=%t", TablePath(table), dryRun)
	err = c.Call(ctx, "POST", path, map[string]any{"to": position, "partitions": partitions}, &res)
	return res, err
}

// PartitionMove describes how changing a table's stream offsets affects one partition.
type PartitionMove struct {
	Partition uint32 `json:"partition"`
	Name      string `json:"name"`
	Action    string `json:"action" enum:"skip,reread,recommit,none"`
	From      string `json:"from"` // current position
	To        string `json:"to"`   // new position, or start of the range to re-ingest
	// Records is the number of stream records that the move skips or re-ingests, or -1 if unknown.
	// Rows is the number of existing table rows that re-ingestion replaces.
	Records  int64    `json:"records"`
	Rows     uint64   `json:"rows"`
	Segments []string `json:"segments"`
	Note     string   `json:"note,omitempty"`
	Problem  string   `json:"problem,omitempty"` // why the offset cannot be moved
}

// MovePlan describes a planned or executed change of a table's stream offsets.
type MovePlan struct {
	Table  string          `json:"table"`
	DryRun bool            `json:"dryRun"`
	Load   uint64          `json:"load,omitempty"` // ID of the load that re-ingests the records
	Rows   uint64          `json:"rows"`
	Moves  []PartitionMove `json:"moves"`
}

// BackupInfo describes a table backup. Created is in Unix milliseconds.
type BackupInfo struct {
	Name     string `json:"name"`
	Table    string `json:"table"`
	Created  int64  `json:"createdMillis"`
	User     string `json:"user"`
	Segments int    `json:"segments"`
	Rows     uint64 `json:"rows"`
	Bytes    uint64 `json:"bytes"`
	Manifest string `json:"manifest"`
	// TableExists is false if the table has been dropped or renamed, even if an unrelated table has its name now.
	TableExists bool `json:"tableExists"`
	// Warnings says what a new backup omits.
	Warnings []string `json:"warnings,omitempty"`
}

// CopyInfo describes a restored, cloned or branched table.
type CopyInfo struct {
	Table    string   `json:"table"`
	Segments int      `json:"segments"`
	Rows     uint64   `json:"rows"`
	Bytes    uint64   `json:"bytes"`
	Paused   bool     `json:"paused"`
	Served   bool     `json:"served"` // false if servers were still loading at the timeout
	Warnings []string `json:"warnings"`
}

// PurgeResponse is the response to a purge request. It holds the job that was started or, for a dry
// run, the number of matching rows.
type PurgeResponse struct {
	Job      *JobInfo          `json:"job"`
	Rows     uint64            `json:"rows"`     // matching rows, including those in consuming segments; dry run only
	Segments map[string]uint64 `json:"segments"` // matching rows by segment
	// HeldBy lists the backups, clones, branches and other clusters that may still have the rows. A
	// purge does not change them.
	HeldBy []string `json:"heldBy,omitempty"`
}

// BackupRequest is the body of POST /v1/tables/{table}/backup.
type BackupRequest struct {
	Name string `json:"name,omitempty"` // default: table name and timestamp
	// SealedOnly leaves out the segments that are still consuming from the stream.
	SealedOnly bool `json:"sealedOnly,omitempty"`
	// WaitSeconds limits the wait for segment uploads.
	WaitSeconds uint32 `json:"waitSeconds,omitempty"`
}

// CloneRequest is the body of POST /v1/tables/{table}/clone and /v1/tables/{table}/branch.
type CloneRequest struct {
	Name        string          `json:"name"`
	TableConfig json.RawMessage `json:"tableConfig,omitempty"` // replaces the source's config
	SealedOnly  bool            `json:"sealedOnly,omitempty"`
	WaitSeconds uint32          `json:"waitSeconds,omitempty"`
}

// RestoreRequest is the body of POST /v1/backups/{backup}/restore.
type RestoreRequest struct {
	Name        string          `json:"name,omitempty"` // default: the original table name
	TableConfig json.RawMessage `json:"tableConfig,omitempty"`
	Paused      bool            `json:"paused,omitempty"` // do not consume the stream
	WaitSeconds uint32          `json:"waitSeconds,omitempty"`
}
