package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// textOID identifies PostgreSQL's type text.
const textOID = 25

// Conn is a SQL session on one broker. It is not safe for concurrent use.
type Conn interface {
	// Exec runs a statement whose result columns are integers or text. An error from the broker has
	// a method SQLState() string.
	Exec(ctx context.Context, sql string) (Result, error)
	// Close drops the connection.
	Close()
}

// Result is the outcome of a statement. NULL is returned as 0.
type Result struct {
	Rows     [][]int64
	Affected int64
	// Text holds the values of text columns, in row order. They are 0 in Rows.
	Text []string
	// Stale is true if the broker warned that the result may be stale.
	Stale bool
}

// DialFunc opens a network connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// Connect logs in as the user admin over the PostgreSQL wire protocol.
func Connect(ctx context.Context, dial DialFunc, addr, password string) (Conn, error) {
	cfg, err := pgconn.ParseConfig("postgres://admin:" + password + "@" + addr + "/alluvium?sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.DialFunc = pgconn.DialFunc(dial)
	cfg.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	c := &pgConn{}
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { c.stale = c.stale || n.Code == "01A05" }
	if c.conn, err = pgconn.ConnectConfig(ctx, cfg); err != nil {
		return nil, err
	}
	return c, nil
}

type pgConn struct {
	conn  *pgconn.PgConn
	stale bool // the current statement has received the warning stale_result
}

func (c *pgConn) Exec(ctx context.Context, sql string) (Result, error) {
	c.stale = false
	results, err := c.conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return Result{}, err
	}
	last := results[len(results)-1]
	out := Result{Affected: last.CommandTag.RowsAffected(), Stale: c.stale}
	for _, values := range last.Rows {
		row := make([]int64, len(values))
		for i, value := range values {
			if value == nil {
				continue
			}
			if last.FieldDescriptions[i].DataTypeOID == textOID {
				out.Text = append(out.Text, string(value))
			} else if row[i], err = strconv.ParseInt(string(value), 10, 64); err != nil {
				return Result{}, err
			}
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

func (c *pgConn) Close() { c.conn.Conn().Close() }

// sqlState returns the SQLSTATE of an error, or "" if the broker did not respond.
func sqlState(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}

// statementTimeout is how long a client waits for a connection or a result.
const statementTimeout = 10 * time.Second

// client is the state of one goroutine that reads or writes through one broker.
type client struct {
	runner *Runner
	broker int
	rng    *rand.Rand
	conns  map[connKey]Conn
	// positions are the highest stream positions that the current connection has returned, by
	// partition. A restarted broker may return lower ones, so a broken connection resets them.
	positions map[int]int64
	// stale is true if the latest call of read returned a warning that its result may be stale.
	stale bool
	// inTransaction is true between BEGIN and the end of the transaction block.
	inTransaction bool
	// final is set once writers have stopped: every record of a stream must then be visible.
	final bool
}

type connKey struct {
	broker       int
	linearizable bool
}

// period is the time from start, inclusive, to end.
type period struct{ start, end time.Time }

func (p period) contains(t time.Time) bool { return !t.Before(p.start) && t.Before(p.end) }

// horizon says which acknowledged writes a read must see. The zero value requires none.
type horizon struct {
	end  time.Time
	lost period // see Runner.lost
}

// covers reports whether the read must see a write that was acknowledged at the given time. The zero
// time stands for a write that was not acknowledged.
func (h horizon) covers(acked time.Time) bool {
	return !acked.IsZero() && acked.Before(h.end) && !h.lost.contains(acked)
}

// horizon returns the horizon of a read that starts now.
func (c *client) horizon() horizon { return horizon{end: time.Now(), lost: c.runner.lost} }

// exec runs a statement on the client's broker with the default read consistency.
func (c *client) exec(ctx context.Context, format string, args ...any) (Result, error) {
	return c.execOn(ctx, connKey{broker: c.broker}, fmt.Sprintf(format, args...))
}

// read executes a query and also checks availability: the query must succeed as long as at most one
// node is faulty. The exception is a large write that commits just before the deep store fails, because
// servers get its rows only from there.
func (c *client) read(ctx context.Context, format string, args ...any) ([][]int64, error) {
	before := c.runner.phase.Load()
	res, err := c.exec(ctx, format, args...)
	after := c.runner.phase.Load()
	needsDeepStore := (before.victim == DeepStore || after.victim == DeepStore) && strings.Contains(fmt.Sprint(err), "could not read the latest commits")
	if err != nil && ctx.Err() == nil && before.promisesReads(c.broker) && after.promisesReads(c.broker) && !needsDeepStore {
		return nil, violationf("a read failed with at most one faulty node: %v", err)
	}
	c.stale = res.Stale
	return res.Rows, err
}

// write executes a statement that cannot hit a write conflict, and also checks availability. A
// failure is a violation if the cluster should accept writes (see phase.promisesWrites), which
// requires that at most one node is faulty and that the fault is not recent. A large write also
// needs the deep store.
func (c *client) write(ctx context.Context, large bool, format string, args ...any) error {
	before := c.runner.phase.Load()
	promised := before.promisesWrites(c.broker) && (!large || before.victim != DeepStore)
	_, err := c.exec(ctx, format, args...)
	if err != nil && ctx.Err() == nil && promised && c.runner.phase.Load() == before {
		return violationf("a write failed %v after the fault of one node: %v", time.Since(before.since), err)
	}
	return err
}

// readLinearizable runs a query that sees every earlier commit. It fails while the broker cannot
// reach a majority of the controllers.
func (c *client) readLinearizable(ctx context.Context, format string, args ...any) ([][]int64, error) {
	res, err := c.execOn(ctx, connKey{broker: c.broker, linearizable: true}, fmt.Sprintf(format, args...))
	return res.Rows, err
}

// otherBroker returns the connection key of a broker that is not the client's own.
func (c *client) otherBroker(linearizable bool) connKey {
	return connKey{broker: (c.broker + 1) % c.runner.cfg.Brokers, linearizable: linearizable}
}

// execOn runs a statement. A broker that shuts down closes its idle connections with 57P01, which
// the client notices only at its next statement. Like a connection pool, execOn then reconnects and
// sends the statement again. The checkers would detect a statement that took effect twice.
func (c *client) execOn(ctx context.Context, key connKey, sql string) (Result, error) {
	res, err := c.execOnce(ctx, key, sql)
	if sqlState(err) == "57P01" && !c.inTransaction && c.runner.phase.Load().strict {
		return c.execOnce(ctx, key, sql)
	}
	return res, err
}

func (c *client) execOnce(ctx context.Context, key connKey, sql string) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	conn, err := c.connect(ctx, key)
	if err != nil {
		return Result{}, fmt.Errorf("connecting to broker %d: %w", key.broker, err)
	}
	res, err := conn.Exec(ctx, sql)
	if err == nil {
		return res, nil
	}
	err = fmt.Errorf("%.120s: %w", sql, err)
	switch state := sqlState(err); state {
	case "", "57P01": // the connection is broken, or the broker is shutting down
		c.disconnect(key)
	case "XX000", "XX001":
		return Result{}, violationf("internal error: %v", err)
	}
	return Result{}, err
}

func (c *client) connect(ctx context.Context, key connKey) (Conn, error) {
	if conn := c.conns[key]; conn != nil {
		return conn, nil
	}
	conn, err := c.runner.cluster.Connect(ctx, key.broker)
	if err != nil {
		return nil, err
	}
	if key.linearizable {
		if _, err := conn.Exec(ctx, "SET read_consistency = linearizable"); err != nil {
			conn.Close()
			return nil, err
		}
	}
	c.conns[key] = conn
	return conn, nil
}

// transaction runs body in a transaction block with the given isolation level.
func (c *client) transaction(ctx context.Context, isolation string, body func() error) error {
	err := c.begin(ctx, isolation)
	if err == nil {
		err = body()
	}
	if err == nil {
		err = c.commit(ctx)
	}
	if err != nil {
		c.rollback(ctx)
	}
	return err
}

func (c *client) begin(ctx context.Context, isolation string) error {
	_, err := c.exec(ctx, "BEGIN ISOLATION LEVEL %s", isolation)
	c.inTransaction = err == nil
	return err
}

func (c *client) commit(ctx context.Context) error {
	_, err := c.exec(ctx, "COMMIT")
	c.inTransaction = false
	return err
}

// rollback ends the transaction block, if necessary by dropping its connection.
func (c *client) rollback(ctx context.Context) {
	c.inTransaction = false
	if key := (connKey{broker: c.broker}); c.conns[key] != nil {
		if _, err := c.exec(ctx, "ROLLBACK"); err != nil {
			c.disconnect(key)
		}
	}
}

func (c *client) disconnect(key connKey) {
	if conn := c.conns[key]; conn != nil {
		conn.Close()
		delete(c.conns, key)
	}
	clear(c.positions)
}

func (c *client) close() {
	for key := range c.conns {
		c.disconnect(key)
	}
}
