package simulation

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/test/workload"
)

// trace records what a run does, one event per line with its virtual time: the messages between
// processes, the requests to the deep store, the faults, and the clients' statements with their results.
type trace struct {
	mu   sync.Mutex
	hash hash.Hash
	out  *bufio.Writer
}

func newTrace(file io.Writer) *trace {
	h := sha256.New()
	return &trace{hash: h, out: bufio.NewWriterSize(io.MultiWriter(h, file), 64<<10)}
}

func (tr *trace) printf(format string, args ...any) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	fmt.Fprintf(tr.out, "%s %s\n", time.Now().Format("15:04:05.000000000"), fmt.Sprintf(format, args...))
}

// finish flushes the trace and returns its hash.
func (tr *trace) finish(t *testing.T) string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if err := tr.out.Flush(); err != nil {
		t.Error(err)
	}
	return fmt.Sprintf("%.8x", tr.hash.Sum(nil))
}

// tracedConn adds the statements of a client to a trace. It shortens them, because the checksums of the
// messages cover the rest.
type tracedConn struct {
	workload.Conn
	broker string
	trace  *trace
}

func (c tracedConn) Exec(ctx context.Context, sql string) (workload.Result, error) {
	res, err := c.Conn.Exec(ctx, sql)
	c.trace.printf("%s: %.120q: %d rows, %d affected, stale %t, error %v", c.broker, sql, len(res.Rows), res.Affected, res.Stale, err)
	return res, err
}
