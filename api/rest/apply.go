package rest

import (
	"context"
	"encoding/json"
	"fmt"
)

// ApplyOptions control Apply.
type ApplyOptions struct {
	DryRun bool // only compute the changes
	Prune  bool // delete objects that are not among the documents
	Force  bool // allow dropping columns
}

// Apply changes the cluster to match the documents. All changes are atomic, except that roles are
// changed in a second step.
func (c *Client) Apply(ctx context.Context, docs []ApplyDocument, opt ApplyOptions) (*ApplyResult, error) {
	res := &ApplyResult{}
	path := fmt.Sprintf("/v1/apply?dryRun=%t&prune=%t&force=%t", opt.DryRun, opt.Prune, opt.Force)
	return res, c.Call(ctx, "POST", path, map[string]any{"documents": docs}, res)
}

// Difference is one difference between two documents. From is nil for an addition, and To for a
// removal.
type Difference struct {
	Path string          `json:"path"`
	From json.RawMessage `json:"from,omitempty"`
	To   json.RawMessage `json:"to,omitempty"`
}

// String formats the difference as one line.
func (d Difference) String() string {
	switch {
	case d.From == nil:
		return fmt.Sprintf("+ %s: %s", d.Path, d.To)
	case d.To == nil:
		return fmt.Sprintf("- %s: %s", d.Path, d.From)
	}
	return fmt.Sprintf("~ %s: %s -> %s", d.Path, d.From, d.To)
}

// ApplyDocument is one document of a declarative cluster configuration. It holds a Pinot schema, a
// Pinot table config, both of these, a tenant, a role, or {"clusterConfigs": {…}}.
type ApplyDocument struct {
	// Source names the document's origin in messages.
	Source   string          `json:"source"`
	Document json.RawMessage `json:"document"`
}

// AppliedObject is the planned or executed action on one object.
type AppliedObject struct {
	Kind        string       `json:"kind" enum:"table,schema,setting,tenant,role"`
	Name        string       `json:"name"`
	Source      string       `json:"source,omitempty"`
	Action      string       `json:"action" enum:"none,create,change,delete"`
	Differences []Difference `json:"differences"`
	Warnings    []string     `json:"warnings"`
	Note        string       `json:"note,omitempty"`
}

// ApplyResult is the response to POST /v1/apply.
type ApplyResult struct {
	DryRun  bool            `json:"dryRun"`
	Changed bool            `json:"changed"` // in a dry run, whether anything would change
	Objects []AppliedObject `json:"objects"`
}
