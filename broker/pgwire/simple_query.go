package pgwire

import (
	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
	if err := c.start(po, session.ExecuteOptions{}); err != nil {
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
