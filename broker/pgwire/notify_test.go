package pgwire

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

func mustExec(t *testing.T, c *pgx.Conn, text string) {
	t.Helper()
	if _, err := c.Exec(t.Context(), text); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// TestNotifications checks delivery to idle and busy listeners, and that NOTIFY is transactional.
func TestNotifications(t *testing.T) {
	addr := serve(t, newServer(t, nil))
	reader, writer := mustDial(t, addr), mustDial(t, addr)
	next := func(want string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n, err := reader.WaitForNotification(ctx)
		if err != nil {
			t.Fatalf("no notification %q: %v", want, err)
		}
		if n.Payload != want || n.Channel != "news" || n.PID != writer.PgConn().PID() {
			t.Fatalf("got %+v, want %q", n, want)
		}
	}
	mustExec(t, reader, "LISTEN news")
	mustExec(t, writer, "NOTIFY news, 'idle'")
	next("idle")

	for _, text := range []string{"BEGIN", "NOTIFY news, 'once'", "NOTIFY news, 'once'", "SAVEPOINT s", "NOTIFY news, 'undone'", "ROLLBACK TO s", "COMMIT",
		"BEGIN", "NOTIFY news, 'never'", "ROLLBACK", "NOTIFY others, 'x'", "SELECT pg_notify('news', 'last')"} {
		mustExec(t, writer, text)
	}
	next("once")
	next("last")

	const many = 200
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < many && err == nil; i++ {
			_, err = writer.Exec(context.Background(), "SELECT pg_notify('news', $1)", strconv.Itoa(i))
		}
		done <- err
	}()
	for range many / 4 {
		mustExec(t, reader, "SELECT 1")
	}
	for i := range many {
		next(strconv.Itoa(i))
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{1, 0} {
		var n int
		if err := reader.QueryRow(t.Context(), "SELECT count(*) FROM pg_listening_channels()").Scan(&n); err != nil || n != want {
			t.Errorf("%d channels, want %d, %v", n, want, err)
		}
		mustExec(t, reader, "UNLISTEN *")
	}
}
