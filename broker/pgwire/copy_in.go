package pgwire

import (
	"time"

	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// copyIn receives the rows of COPY FROM STDIN. After an error, dispatch discards the remaining
// data.
func (c *conn) copyIn(p *portal, in *bulk.CopyIn) error {
	defer in.Close()
	in.Binary = decodeBinary
	format := byte(formatText)
	if in.IsBinary() {
		format = byte(formatBinary)
	}
	formats := make([]uint16, in.Columns())
	for i := range formats {
		formats[i] = uint16(format)
	}
	c.out.send(&pgproto3.CopyInResponse{OverallFormat: format, ColumnFormatCodes: formats})
	if err := c.out.flush(); err != nil {
		return asConnectionFailure(err)
	}
	// The client may pause for as long as the statement may run. After that, the session is idle.
	deadline, _ := p.result.FnContext().Deadline()
	for {
		msg, err := c.next(max(time.Until(deadline), 0))
		if code := sqlerr.Code(err); code == idleSession || code == idleInTransaction {
			c.end(err)
		}
		if err != nil {
			return asConnectionFailure(err) // the next receive fails as well and ends the connection
		}
		if err := c.session.Admit(c.ctx); err != nil {
			return asConnectionFailure(err)
		}
		switch m := msg.(type) {
		case *pgproto3.CopyData:
			if err := in.Write(m.Data); err != nil {
				return err
			}
		case *pgproto3.CopyDone:
			if err := in.Finish(); err != nil {
				return err
			}
			return c.complete(p, 0)
		case *pgproto3.CopyFail:
			return sqlerr.New(sqlerr.QueryCanceled, "COPY from stdin failed: %s", m.Message)
		case *pgproto3.Flush, *pgproto3.Sync:
			// Ignore these. Extended-protocol clients send them before they see CopyInResponse.
			if err := in.Canceled(); err != nil {
				return err
			}
		default:
			return protocolError("unexpected message %s during COPY from stdin", messageName(msg))
		}
	}
}

// asConnectionFailure gives an error of the socket a SQLSTATE, so that a lost client is not logged as a bug.
func asConnectionFailure(err error) error {
	if sqlerr.Code(err) != sqlerr.InternalError {
		return err
	}
	return sqlerr.New(sqlerr.ConnectionFailure, "lost the connection during COPY: %w", err)
}
