//go:build integration

package clustertest

import (
	"errors"
	"fmt"
	"os/exec"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// TestWriterFillsDisk checks that a process whose deep store shares a disk with its Raft log stays in service
// when rows fill that disk, and that the administrator can free the space without access to the files.
func TestWriterFillsDisk(t *testing.T) {
	s := &standalone{t: t, dir: t.TempDir(), basePort: reservePorts(t)}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=256m", "alluvium-test", s.dir).CombinedOutput(); err != nil {
		t.Skipf("cannot mount a small disk: %v: %s", err, out)
	}
	t.Cleanup(func() { must(t, exec.Command("umount", s.dir).Run()) })
	_, err := s.sh(t.Context(), "mkdir "+s.files())
	must(t, err)
	t.Cleanup(s.kill)
	s.start()
	run := func(sql string) string {
		t.Helper()
		answer, err := s.ask(t.Context(), sql)
		must(t, err)
		return answer
	}
	const rowsPerInsert = 2000
	insert := func(table string) error {
		_, err := s.ask(t.Context(), fmt.Sprintf(
			"INSERT INTO %s SELECT string_agg(gen_random_uuid()::text, '') FROM generate_series(1, %d * 30) i GROUP BY i %% %[2]d", table, rowsPerInsert))
		return err
	}

	run("CREATE TABLE filler (s text)")
	rows := 0
	for err = insert("filler"); err == nil; err = insert("filler") {
		rows += rowsPerInsert
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != sqlerr.DiskFull || rows == 0 {
		t.Fatalf("after %d rows: %v", rows, err)
	}

	s.kill()
	s.start()
	until(t, "the table has all its rows", func() error {
		got, err := s.ask(t.Context(), "SELECT count(*) FROM filler")
		if err == nil && got != fmt.Sprintln(rows) {
			t.Fatalf("got %s rows, want %d", got, rows)
		}
		return err
	})
	run("CREATE TABLE later (s text)")
	run("DROP TABLE filler")
	run("PURGE DROPPED TABLE filler")
	if !*long {
		return // the leader looks for unneeded block objects only once per lease time
	}
	_, err = s.sh(t.Context(), `curl -fsS "$ALLUVIUM_CONTROLLER/cluster/configs" -d '{"alluvium.restore.window": "0"}'`)
	must(t, err)
	untilWithin(t, 3*clusterstate.UploadLeaseTime, "the deep store has no rows", func() error {
		left, err := s.sh(t.Context(), "find data -path '*/writes/*' -type f")
		if left != "" {
			return fmt.Errorf("%.200s", left)
		}
		return err
	})
	for range 10 {
		must(t, insert("later"))
	}
}
