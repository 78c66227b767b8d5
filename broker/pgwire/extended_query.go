package pgwire

import (
	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// extended serves one message of the extended query protocol. With an error it returns the SQL text
// that the error's position refers to.
func (c *conn) extended(msg pgproto3.FrontendMessage) (text string, err error) {
	switch m := msg.(type) {
	case *pgproto3.Parse:
		return m.Query, c.parse(m)
	case *pgproto3.Bind:
		return c.bind(m)
	case *pgproto3.Describe:
		return "", c.describe(m)
	case *pgproto3.Execute:
		return c.execute(*m) // a copy, because receive clears a large message and COPY receives further ones
	case *pgproto3.Close:
		return "", c.closeTarget(m)
	}
	return "", protocolError("unexpected message %s", messageName(msg))
}

func (c *conn) parse(m *pgproto3.Parse) error {
	types := make([]schema.Type, len(m.ParameterOIDs))
	for i, oid := range m.ParameterOIDs {
		if oid == 0 || oid == schema.Unknown.OID() {
			continue // the planner infers the type
		}
		t, ok := schema.TypeByOID(oid)
		if !ok {
			return sqlerr.New(sqlerr.UndefinedObject, "type with OID %d does not exist", oid)
		}
		types[i] = t
	}
	stmts, err := c.session.Parse(m.Query)
	if err != nil {
		return err
	}
	if len(stmts) > 1 {
		return sqlerr.New(sqlerr.SyntaxError, "cannot insert multiple commands into a prepared statement")
	}
	if len(stmts) == 0 {
		err = c.session.StoreEmpty(m.Name)
	} else {
		err = c.session.Store(c.ctx, m.Name, &stmts[0], types)
	}
	if err != nil {
		return err
	}
	c.out.send(&pgproto3.ParseComplete{})
	return nil
}

func (c *conn) bind(m *pgproto3.Bind) (string, error) {
	p, err := c.session.Stored(m.PreparedStatement)
	if err != nil {
		return "", err
	}
	if m.DestinationPortal != "" && c.portals[m.DestinationPortal] != nil {
		return p.Text(), sqlerr.New(sqlerr.DuplicateCursor, "portal %q already exists", m.DestinationPortal)
	}
	params, err := c.decodeParams(m, p)
	if err != nil {
		return p.Text(), err
	}
	for _, f := range m.ResultFormatCodes {
		if f != formatText && f != formatBinary {
			return p.Text(), sqlerr.New(sqlerr.InvalidParameter, "unsupported format code: %d", f)
		}
	}
	if n := len(m.ResultFormatCodes); n > 1 && n != len(p.Columns) {
		return p.Text(), protocolError("bind message has %d result formats but query has %d columns", n, len(p.Columns))
	}
	c.closePortal(m.DestinationPortal)
	po := &portal{prepared: p, params: params, formats: m.ResultFormatCodes}
	po.bytes = session.ParameterBytes(params) + int64(len(m.DestinationPortal)+2*len(po.formats))
	if m.DestinationPortal != "" {
		po.bytes += c.session.PortalBytes(p)
	}
	if err := c.session.Retain(po.bytes); err != nil {
		return p.Text(), err
	}
	if m.DestinationPortal != "" && p.Reads() {
		po.name = m.DestinationPortal
		if err := c.session.Bind(c.ctx, po.name, p, params); err != nil {
			c.session.Release(po.bytes)
			return p.Text(), err
		}
	}
	if m.DestinationPortal == "" {
		c.session.Pin(p)
	}
	c.portals[m.DestinationPortal] = po
	c.out.send(&pgproto3.BindComplete{})
	return "", nil
}

func (c *conn) describe(m *pgproto3.Describe) error {
	switch m.ObjectType {
	case 'S':
		p, err := c.session.Stored(m.Name)
		if err != nil {
			return err
		}
		types := p.ClientParamTypes()
		oids := make([]uint32, len(types))
		for i, t := range types {
			oids[i] = wireOID(t)
		}
		c.out.send(&pgproto3.ParameterDescription{ParameterOIDs: oids})
		c.describeColumns(p.Columns, nil)
		return nil
	case 'P':
		po, err := c.portal(m.Name)
		if err != nil {
			return err
		}
		c.describeColumns(po.prepared.Columns, po.formats)
		return nil
	}
	return protocolError("invalid DESCRIBE message subtype %d", m.ObjectType)
}

func (c *conn) execute(m pgproto3.Execute) (string, error) {
	po, err := c.portal(m.Portal)
	if err != nil {
		return "", err
	}
	scope := txn.PipelineScope
	if c.session.TxStatus() == 'I' && c.in.syncFollows() {
		scope = txn.StatementScope
	}
	c.session.BeginImplicit(po.prepared.Parsed, scope)
	switch {
	case po.name != "":
		po.close()
		po.batch, po.done = nil, false
		po.result, err = c.session.ReadPortal(c.ctx, po.name)
	case po.done && po.result == nil:
		c.out.commandComplete(po.tag)
		return "", nil
	case po.result == nil:
		opt := session.ExecuteOptions{Paused: m.MaxRows > 0}
		if m.Portal == "" && !opt.Paused {
			opt.Pipeline = c.pipelineFor(po.prepared)
		}
		err = c.start(po, opt)
		c.session.Release(c.followingBytes)
		c.followingBytes = 0
	default:
		err = po.result.Continue(c.ctx)
	}
	switch {
	case err != nil:
	case po.result.Copy() != nil:
		err = c.copyOut(po)
	case po.result.CopyIn() != nil:
		err = c.copyIn(po, po.result.CopyIn())
	default:
		err = c.rows(po, int(m.MaxRows))
	}
	if err == nil {
		err = c.park(po)
	}
	if err != nil {
		c.closePortal(m.Portal)
	}
	return po.prepared.Text(), err
}

func (c *conn) closeTarget(m *pgproto3.Close) error {
	switch m.ObjectType {
	case 'S':
		c.session.DropPrepared(m.Name)
	case 'P':
		c.closePortal(m.Name)
	default:
		return protocolError("invalid CLOSE message subtype %d", m.ObjectType)
	}
	c.out.send(&pgproto3.CloseComplete{})
	return nil
}

func (c *conn) portal(name string) (*portal, error) {
	if po := c.portals[name]; po != nil {
		return po, nil
	}
	if p := c.session.Declared(name); p != nil { // libpq's PQdescribePortal also describes DECLAREd cursors
		return &portal{name: name, prepared: p}, nil
	}
	return nil, sqlerr.New(sqlerr.InvalidCursorName, "portal %q does not exist", name)
}
