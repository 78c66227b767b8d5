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

// Apply atomically changes the cluster to match the documents.
func (c *Client) Apply(ctx context.Context, docs []Document, opt ApplyOptions) (*ApplyResult, error) {
	res := &ApplyResult{}
	path := fmt.Sprintf("/v1/apply?dryRun=%t&prune=%t&force=%t", opt.DryRun, opt.Prune, opt.Force)
	return res, c.Call(ctx, "POST", path, map[string]any{"documents": docs}, res)
}

// Document is a schema, table config, tenant or set of cluster settings for Apply. Source names the
// file that it was read from.
type Document struct {
	Source   string          `json:"source"`
	Document json.RawMessage `json:"document"`
}

// ApplyResult lists the objects that Apply changed or would change. The Action of an object is
// create, change, delete or none.
type ApplyResult struct {
	DryRun, Changed bool
	Things          []struct {
		Kind, Name, Action, Note string
		Differences              []struct {
			Path     string
			From, To json.RawMessage
		}
		Warnings []string
	}
}
