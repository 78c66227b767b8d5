package testengine

import (
	"context"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// laggingWriter rejects commits while the broker has not received a conflicting change.
type laggingWriter struct {
	txn.Writer
	behind bool
}

var errConflict = sqlerr.New(sqlerr.SerializationFailure, "the table was modified concurrently")

func (w *laggingWriter) Insert(ctx context.Context, t *schema.Table, rows *column.Batch, claim *pb.KeyWrites) error {
	if w.behind {
		return errConflict
	}
	return w.Writer.Insert(ctx, t, rows, claim)
}

func (w *laggingWriter) Publish(ctx context.Context, cmds []*pb.Command) error {
	if w.behind {
		return errConflict
	}
	return w.Writer.Publish(ctx, cmds)
}

// catchUp behaves like the only broker of a cluster, which may skip all other waits or give up on them.
func (w *laggingWriter) catchUp(_ context.Context, mode stmt.CatchUpMode) (time.Duration, error) {
	w.behind = w.behind && mode != stmt.CatchUpStrict
	return 0, nil
}

func TestRetryWaitsForConflictingChange(t *testing.T) {
	cfg := withFakes(t, session.Config{})
	w := &laggingWriter{Writer: cfg.Writer}
	cfg.Writer, cfg.CatchUp = w, w.catchUp
	s, err := session.New(cfg).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := runLine(t.Context(), s, "CREATE TABLE busy (n int)", ""); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"INSERT INTO busy VALUES (1), (2)",
		"UPDATE busy SET n = n + 1",
		"DELETE FROM busy WHERE n = 2",
		"TRUNCATE busy RESTART IDENTITY",
	} {
		w.behind = true
		if _, err := runLine(t.Context(), s, text, ""); err != nil || w.behind {
			t.Errorf("%s: the broker is still behind: %t, error: %v", text, w.behind, err)
		}
	}
}

func TestTimeoutEndsWaitForConflictingChange(t *testing.T) {
	cfg := withFakes(t, session.Config{})
	w := &laggingWriter{Writer: cfg.Writer}
	cfg.Writer, cfg.CatchUp = w, func(ctx context.Context, mode stmt.CatchUpMode) (time.Duration, error) {
		if mode == stmt.CatchUpStrict && retry.Sleep(ctx, 10*time.Second) {
			t.Error("the wait has outlasted the statement")
		}
		return 0, ctx.Err()
	}
	s, err := session.New(cfg).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, text := range []string{"CREATE TABLE busy (n int)", "SET statement_timeout = 100"} {
		if _, err := runLine(t.Context(), s, text, ""); err != nil {
			t.Fatal(err)
		}
	}
	w.behind = true
	for _, text := range []string{"INSERT INTO busy VALUES (1), (2)", "TRUNCATE busy RESTART IDENTITY"} {
		if _, err := runLine(t.Context(), s, text, ""); sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("%s: got %v, want a timeout", text, err)
		}
	}
}
