package pgwire

import (
	"slices"
	"weak"

	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The bodies of Describe and Execute for the unnamed portal, without a row limit.
const (
	describeUnnamed = "P\x00"
	executeUnnamed  = "\x00\x00\x00\x00\x00"
)

// maxFollowingBytes limits the decoded parameters of the executions that following returns.
const maxFollowingBytes = 16 << 20

// pipelineFor returns the connection's pipeline for an execution of the unnamed portal.
func (c *conn) pipelineFor(p *stmt.Prepared) *stmt.Pipeline {
	// Executions that have run ahead must not run again, even if their statement has got a new plan since.
	if c.pipeline.Prepared.Value() != p && !c.pipeline.Ahead() {
		c.pipeline = stmt.Pipeline{Prepared: weak.Make(p), Following: c.following}
	}
	return &c.pipeline
}

// following implements stmt.Pipeline.Following. It inspects the unread messages for repetitions of
// Bind, an optional Describe, and Execute. It stops before a malformed one, which then fails in its
// turn.
func (c *conn) following(limit int) (executions [][]column.Value) {
	p, next := c.pipeline.Prepared.Value(), lookahead{in: c.in}
	for len(executions) < limit {
		kind, body := next.message()
		var bind pgproto3.Bind
		if kind != 'B' || !decodes(&bind, body) || bind.DestinationPortal != "" {
			break
		}
		if named, err := c.session.Stored(bind.PreparedStatement); err != nil || named != p {
			break
		}
		params, err := c.decodeParams(&bind, p)
		// An array with other dimensions needs another plan.
		if err != nil || !slices.EqualFunc(params, p.ParamTypes, func(v column.Value, t schema.Type) bool { return v.Type.More == t.More }) {
			break
		}
		if kind, body = next.message(); kind == 'D' && string(body) == describeUnnamed {
			kind, body = next.message()
		}
		if kind != 'E' || string(body) != executeUnnamed {
			break
		}
		size := session.ParameterBytes(params)
		if c.followingBytes+size > maxFollowingBytes || c.session.Retain(size) != nil {
			break
		}
		c.followingBytes += size
		executions = append(executions, params)
	}
	return executions
}

// decodes reports whether body is a valid Bind message. It recovers because pgproto3 panics on some
// malformed messages.
func decodes(m *pgproto3.Bind, body []byte) (ok bool) {
	defer func() { ok = recover() == nil && ok }()
	return m.Decode(body) == nil
}
