package pgwire

import (
	"encoding/binary"
	"strconv"
	"sync"

	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// simpleQuery runs every statement of a Query message; an error skips the rest.
func (c *conn) simpleQuery(text string) {
	c.closePortal("")
	c.session.DropPrepared("")
	stmts, err := c.session.Parse(text)
	if err != nil {
		c.statementError(err, text)
		return
	}
	if len(stmts) == 0 {
		c.out.send(&pgproto3.EmptyQueryResponse{})
		return
	}
	scope := txn.StatementScope
	if len(stmts) > 1 {
		scope = txn.ScriptScope
	}
	for i := range stmts {
		c.session.BeginImplicit(&stmts[i], scope)
		if err := c.simpleStatement(&stmts[i], i == len(stmts)-1); err != nil {
			c.statementError(err, text)
			return
		}
	}
}

func (c *conn) simpleStatement(stmt *sql.Statement, last bool) error {
	p, err := c.session.Prepare(c.ctx, stmt, nil)
	if err != nil {
		return err
	}
	if len(p.ParamTypes) > 0 {
		return sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	po := &portal{prepared: p, commits: last}
	if err := c.start(po, false); err != nil {
		return err
	}
	defer po.close()
	if po.result.Copy() != nil {
		return c.copyOut(po)
	}
	if in := po.result.CopyIn(); in != nil {
		return c.copyIn(po, in)
	}
	if cols := po.result.Columns(); cols != nil {
		if po.result.Binary() {
			po.formats = []int16{formatBinary}
		}
		c.out.rowDescription(cols, po.formats)
	}
	return c.rows(po, 0)
}

// portal is a statement with bound parameters and its execution state.
type portal struct {
	// name is the session cursor that owns the rows, or "" if result owns them.
	name     string
	prepared *stmt.Prepared
	params   []column.Value
	formats  []int16
	result   *session.Result
	// batch holds the rows being sent, next is the first unsent one.
	batch *column.Batch
	next  int
	done  bool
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
		delete(c.portals, name)
	}
}

func (c *conn) closeAllPortals() {
	for name := range c.portals {
		c.closePortal(name)
	}
}

// start executes a portal. paused is true if the client has set a row limit.
func (c *conn) start(p *portal, paused bool) error {
	r, err := c.session.Execute(c.ctx, p.prepared, p.params, session.ExecuteOptions{Paused: paused})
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

// encoder writes the rows of batches as DataRow messages.
type encoder struct {
	w       *writer
	ctx     *fn.Context
	formats []int16
}

// rowsBytes is how many bytes of encoded rows accumulate before they are passed to the connection's
// writer.
const rowsBytes = 32 << 10

// rowBuffers pools encoding buffers, so that idle connections hold none.
var rowBuffers = sync.Pool{New: func() any {
	b := make([]byte, 0, rowsBytes+rowsBytes/4)
	return &b
}}

// rows queues rows [from, to) as DataRow messages. It fails if the client has disconnected.
func (e *encoder) rows(b *column.Batch, from, to int) error {
	room := rowBuffers.Get().(*[]byte)
	buf := (*room)[:0]
	for i := from; i < to; i++ {
		buf = e.row(buf, b, i)
		if len(buf) >= rowsBytes {
			e.w.raw(buf)
			buf = buf[:0]
		}
	}
	e.w.raw(buf)
	if cap(buf) <= 4*rowsBytes {
		*room = buf
	}
	rowBuffers.Put(room)
	return e.w.err
}

// row appends a DataRow message.
func (e *encoder) row(buf []byte, b *column.Batch, i int) []byte {
	start, n := len(buf), len(b.Cols)
	buf = append(buf, 'D', 0, 0, 0, 0, byte(n>>8), byte(n))
	for k, v := range b.Cols {
		at := len(buf)
		if v.IsNull(i) {
			buf = append(buf, 0xff, 0xff, 0xff, 0xff)
			continue
		}
		buf = append(buf, 0, 0, 0, 0)
		if formatOf(e.formats, k) == formatBinary {
			buf = appendBinary(buf, v, i)
		} else {
			buf = textio.FormatText(buf, e.ctx, v, i)
		}
		putLen(buf, at, len(buf)-at-4)
	}
	putLen(buf, start+1, len(buf)-start-1)
	return buf
}

func putLen(buf []byte, at, n int) { binary.BigEndian.PutUint32(buf[at:], uint32(n)) }

// decodeParams turns the parameters of a Bind into values.
func (c *conn) decodeParams(m *pgproto3.Bind, types []schema.Type) ([]column.Value, error) {
	if len(m.Parameters) != len(types) {
		return nil, protocolError("bind message supplies %d parameters, but prepared statement requires %d",
			len(m.Parameters), len(types))
	}
	if n := len(m.ParameterFormatCodes); n > 1 && n != len(m.Parameters) {
		return nil, protocolError("bind message has %d parameter formats but %d parameters", n, len(m.Parameters))
	}
	if len(types) == 0 {
		return nil, nil
	}
	ctx, out := c.session.FnContext(c.ctx), make([]column.Value, len(types))
	for i, raw := range m.Parameters {
		v, err := decodeParam(ctx, raw, types[i], formatOf(m.ParameterFormatCodes, i))
		if err != nil {
			return nil, withParam(err, i)
		}
		out[i] = v
	}
	return out, nil
}

func decodeParam(ctx *fn.Context, raw []byte, t schema.Type, format int16) (column.Value, error) {
	if raw == nil {
		return column.NullValue(t), nil
	}
	switch format {
	case formatText:
		if err := checkText(raw); err != nil {
			return column.Value{}, err
		}
		whole := t
		// Take the number of array dimensions from the value instead of the declared type. The
		// session plans the statement for the actual dimensions.
		whole.More = 0
		v, err := textio.ParseText(ctx, raw, textio.LiteralType(raw, whole))
		if err == nil && v.B != nil {
			v.B = append([]byte(nil), v.B...) // copy, because the message buffer is reused
		}
		return emptyAs(v, t), err
	case formatBinary:
		v, err := decodeBinary(raw, t)
		if v = emptyAs(v, t); err != nil || v.Type == t {
			return v, err
		}
		if t.List {
			t.More = v.Type.More
		}
		return castfn.CastValue(ctx, v, t)
	}
	return column.Value{}, sqlerr.New(sqlerr.InvalidParameter, "unsupported format code: %d", format)
}

// emptyAs converts an empty array, which has no dimensions, to type t.
func emptyAs(v column.Value, t schema.Type) column.Value {
	if v.List != nil && v.List.N == 0 && v.Type != t {
		return column.Value{Type: t, List: column.New(t.Elem(), 0)}
	}
	return v
}

func withParam(err error, i int) error {
	e := *asSQLError(err)
	if e.Detail == "" {
		e.Detail = "parameter $" + strconv.Itoa(i+1)
	}
	return &e
}

// describeColumns queues RowDescription, or NoData for statements without rows.
func (c *conn) describeColumns(cols []plan.OutCol, formats []int16) {
	if cols == nil {
		c.out.send(&pgproto3.NoData{})
		return
	}
	c.out.rowDescription(cols, formats)
}
