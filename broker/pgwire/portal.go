package pgwire

import (
	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/query/plan"
)

// portal is a statement with bound parameters and its execution state.
type portal struct {
	// name is the session cursor that owns the rows, or "" if result owns them.
	name     string
	prepared *stmt.Prepared
	params   []column.Value
	formats  []int16
	bytes    int64 // memory that the session is charged for
	result   *session.Result
	// batch holds the rows being sent, next is the first unsent one.
	batch      *column.Batch
	next       int
	done       bool
	batchBytes int64 // the part of bytes that covers batch
	// tag replaces result once the statement has completed. It answers any further Execute.
	tag string
	// commits is true for the last statement of a Query message. The implicit transaction commits
	// before CommandComplete is sent, so that the client gets either the tag or an error.
	commits bool
}

func (p *portal) close() {
	if p.result != nil {
		p.result.Close()
	}
}

func (c *conn) closePortal(name string) {
	if p := c.portals[name]; p != nil {
		p.close()
		if p.name != "" {
			c.session.ClosePortal(p.name)
		}
		c.session.Release(p.bytes)
		shrink.Delete(&c.portals, name, &c.portalDeletions)
		if name == "" {
			c.session.Pin(nil)
		}
	}
}

// park prepares a portal to wait for the client after an Execute. The portal drops or is charged for
// whatever the account of a running statement does not cover.
func (c *conn) park(p *portal) error {
	switch {
	case p.name != "": // the cursor has the unsent rows
		p.batch = nil
	case p.result.Empty():
	case p.done || p.result.CopyIn() != nil:
		p.tag, p.result, p.done = p.result.Tag(0), nil, true
	case p.result.QueryID() == "": // SHOW and FETCH have no account
		more := max(column.MemoryBytes(p.batch.Cols)-p.batchBytes, 0)
		if err := c.session.Retain(more); err != nil {
			return err
		}
		p.bytes, p.batchBytes = p.bytes+more, p.batchBytes+more
	}
	return nil
}

func (c *conn) closeAllPortals() {
	for name := range c.portals {
		c.closePortal(name)
	}
}

// start executes a portal.
func (c *conn) start(p *portal, opt session.ExecuteOptions) error {
	r, err := c.session.Execute(c.ctx, p.prepared, p.params, opt)
	if err != nil {
		return err
	}
	p.result = r
	c.notices(r)
	return nil
}

func (c *conn) notices(r *session.Result) {
	for _, n := range r.Notices() {
		c.out.notice(n.Severity, n.Code, n.Message)
	}
}

// rows sends up to limit rows (0: all) and the closing message of an Execute.
func (c *conn) rows(p *portal, limit int) error {
	enc := encoder{w: c.out, ctx: p.result.FnContext(), formats: p.formats}
	for n := 0; ; {
		if err := p.fill(); err != nil {
			return err
		}
		if p.done {
			return c.complete(p, n)
		}
		upTo := p.batch.N
		if limit > 0 {
			upTo = min(upTo, p.next+limit-n)
		}
		if err := enc.rows(p.batch, p.next, upTo); err != nil {
			return err
		}
		n += upTo - p.next
		p.next = upTo
		if limit > 0 && n == limit {
			if p.name != "" {
				// Return the unsent rows to the cursor, so that a later FETCH or MOVE starts at the
				// right position.
				p.result.Unread(p.batch.N - p.next)
			}
			c.notices(p.result)
			p.result.Suspend()
			c.out.send(&pgproto3.PortalSuspended{})
			return nil
		}
	}
}

// fill makes sure that there are rows to send, or sets done.
func (p *portal) fill() (err error) {
	if p.done || p.batch != nil && p.next < p.batch.N {
		return nil
	}
	p.batch, err = p.result.Next()
	p.next, p.done = 0, p.batch == nil
	return err
}

// complete ends a finished execution that sent n rows: notices, changed
// parameters, then the tag.
func (c *conn) complete(p *portal, n int) error {
	if err := p.result.Finish(); err != nil {
		return err
	}
	c.notices(p.result)
	p.result.Close()
	if p.commits {
		if err := c.session.CommitImplicit(c.ctx); err != nil {
			return err
		}
	}
	for _, ps := range p.result.ParamChanges() {
		c.out.parameterStatus(ps.Name, ps.Value)
	}
	if p.result.Empty() {
		c.out.send(&pgproto3.EmptyQueryResponse{})
		return nil
	}
	c.out.commandComplete(p.result.Tag(int64(n)))
	return nil
}

// describeColumns queues RowDescription, or NoData for statements without rows.
func (c *conn) describeColumns(cols []plan.OutCol, formats []int16) {
	if cols == nil {
		c.out.send(&pgproto3.NoData{})
		return
	}
	c.out.rowDescription(cols, formats)
}
