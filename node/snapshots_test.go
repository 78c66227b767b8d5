package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// taken is a query result with its snapshot token.
type taken struct{ query, token, rows string }

const (
	// notesNow returns all rows of the table notes as one string.
	notesNow = "SELECT count(*) || coalesce(string_agg(concat_ws('|', id, who, kind, n), ',' ORDER BY id, n), '') FROM notes"
	// streamNow scans a continuously ingesting table twice. Both scans must use the same snapshot.
	streamNow = "SELECT concat_ws('|', count(*), sum(_seq), count(DISTINCT userID), (SELECT count(*) FROM web_transactions)) FROM web_transactions"
)

// snapshots changes a table randomly and repeats earlier queries at their snapshots.
type snapshots struct {
	t     *testing.T
	n     *Node
	conn  *pgx.Conn
	rng   *rand.Rand
	next  int
	taken []taken
}

func (s *snapshots) exec(sql string) {
	s.t.Helper()
	if _, err := s.conn.Exec(context.Background(), sql); err != nil {
		s.t.Fatalf("%s: %v", sql, err)
	}
}

// take records the current result and snapshot of a query.
func (s *snapshots) take(query string) {
	s.t.Helper()
	rows := one[string](s.t, s.conn, query)
	s.taken = append(s.taken, taken{query, one[string](s.t, s.conn, "SHOW last_snapshot"), rows})
}

// check repeats every recorded query, using each syntax for selecting a snapshot.
func (s *snapshots) check(after string) {
	s.t.Helper()
	for i, x := range s.taken {
		var got string
		switch (i + s.next) % 3 {
		case 0:
			got = one[string](s.t, s.conn, x.query+" AS OF SNAPSHOT '"+x.token+"'")
		case 1:
			got = one[string](s.t, s.conn, strings.NewReplacer("FROM notes", "FROM notes AS OF SNAPSHOT '"+x.token+"'",
				"FROM web_transactions", "FROM web_transactions AS OF SNAPSHOT '"+x.token+"'").Replace(x.query))
		default:
			s.exec("SET snapshot = '" + x.token + "'")
			got = one[string](s.t, s.conn, x.query)
			s.exec("RESET snapshot")
		}
		if got != x.rows {
			s.t.Fatalf("after %s snapshot %d has %s, and had %s", after, i, got, x.rows)
		}
	}
}

// step changes the table and returns what it did.
func (s *snapshots) step() string {
	s.next++
	switch k := s.rng.IntN(10); {
	case k < 4:
		s.exec(fmt.Sprintf("INSERT INTO notes (id, who, n) SELECT g, 'w' || g %% 3, %d FROM generate_series(%d, %d) g",
			s.next, s.next*10, s.next*10+s.rng.IntN(9)))
		return "an INSERT"
	case k < 6:
		s.exec(fmt.Sprintf("DELETE FROM notes WHERE id %% 7 = %d", s.rng.IntN(7)))
		return "a DELETE"
	case k < 8:
		s.exec(fmt.Sprintf("UPDATE notes SET n = n + 1000, who = 'u' WHERE id %% 5 = %d", s.rng.IntN(5)))
		return "an UPDATE"
	case k < 9:
		post(s.t, s.n, "/tables/notes/forceCommit", "")
		return "a seal"
	}
	s.exec("TRUNCATE notes")
	return "a TRUNCATE"
}

func (s *snapshots) run(steps int) {
	for range steps {
		what := s.step()
		s.take(notesNow)
		s.check(what)
	}
}

// checkSnapshots runs the snapshot tests on the table named notes, and leaves that table empty.
func checkSnapshots(t *testing.T, n *Node, seed uint64) *snapshots {
	s := &snapshots{t: t, n: n, conn: connect(t, n), rng: rand.New(rand.NewPCG(seed, 1))}
	s.exec("TRUNCATE notes")
	s.take(notesNow)
	s.take(streamNow)
	post(t, n, "/tables/web_transactions/forceCommit", "")
	s.run(12)
	s.take(streamNow)
	s.transactions()
	return s
}

// transactions checks visibility and rejected statements within a transaction.
func (s *snapshots) transactions() {
	t, other, ctx := s.t, connect(s.t, s.n), context.Background()
	f := func(sql, state string) {
		t.Helper()
		if _, err := s.conn.Exec(ctx, sql); sqlState(err) != state {
			t.Errorf("%s: %v, want SQLSTATE %q", sql, err, state)
		}
	}
	count := func(want int64) {
		t.Helper()
		if got := one[int64](t, s.conn, "SELECT count(*) FROM notes"); got != want {
			t.Errorf("the transaction sees %d rows, want %d", got, want)
		}
	}
	s.exec("TRUNCATE notes; INSERT INTO notes (id) VALUES (1), (2), (3)")
	for _, level := range []string{"REPEATABLE READ", "SERIALIZABLE", "READ COMMITTED"} {
		s.exec("BEGIN ISOLATION LEVEL " + level)
		before := one[int64](t, s.conn, "SELECT count(*) FROM notes")
		if _, err := other.Exec(ctx, "INSERT INTO notes (id) VALUES (4); DELETE FROM notes WHERE id = 1"); err != nil {
			t.Fatal(err)
		}
		s.exec("INSERT INTO notes (id) VALUES (5), (6)")
		if level == "READ COMMITTED" {
			count(before + 2)
		} else {
			count(before + 2)
			f("DELETE FROM notes WHERE id = 1", "") // the transaction still sees the row
			f("COMMIT", "40001")
			f("BEGIN", "")
		}
		s.exec("ROLLBACK")
		s.exec("TRUNCATE notes; INSERT INTO notes (id) VALUES (1), (2), (3)")
	}
	s.cursor()
	s.cursorOverStream()
	token := one[string](t, s.conn, "SHOW last_snapshot")
	f("BEGIN; SET TRANSACTION SNAPSHOT '"+token+"'", "0A000")
	f("ROLLBACK", "")
	f("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '"+token+"'; COMMIT", "")
	f("SET snapshot = 'nonsense'", "22023")
	f("SET snapshot = '"+token+"'", "")
	f("DELETE FROM notes", "25006")
	f("RESET snapshot", "")
	f("DELETE FROM notes AS OF SNAPSHOT '"+token+"'", "0A000")
	f("SELECT * FROM pg_class AS OF SNAPSHOT '"+token+"'", "42809")
}

// cursor fetches the first rows of a cursor in one session and the rest in another.
func (s *snapshots) cursor() {
	t := s.t
	s.exec("BEGIN; DECLARE c CURSOR FOR SELECT id FROM notes ORDER BY id")
	got := []int64{one[int64](t, s.conn, "FETCH c")}
	token := one[string](t, s.conn, "SHOW last_snapshot")
	other := connect(t, s.n)
	if _, err := other.Exec(context.Background(),
		"DELETE FROM notes; BEGIN; DECLARE c CURSOR FOR SELECT id FROM notes AS OF SNAPSHOT '"+
			token+"' ORDER BY id; MOVE 1 FROM c"); err != nil {
		t.Fatal(err)
	}
	got = append(got, one[int64](t, other, "FETCH c"), one[int64](t, s.conn, "FETCH c"), one[int64](t, s.conn, "FETCH c"), one[int64](t, other, "FETCH c"))
	if fmt.Sprint(got) != "[1 2 2 3 3]" {
		t.Errorf("the cursors gave %v", got)
	}
	s.exec("ROLLBACK")
}

// cursorOverStream checks that a cursor does not return the records that arrive before its first fetch.
func (s *snapshots) cursorOverStream() {
	const count = "SELECT count(*) FROM web_transactions"
	s.exec("BEGIN; DECLARE c CURSOR FOR " + count)
	declared := one[int64](s.t, s.conn, count)
	testutil.Eventually(s.t, func() error {
		if now := one[int64](s.t, s.conn, count); now == declared {
			return fmt.Errorf("the table still has %d rows", now)
		}
		return nil
	})
	if got := one[int64](s.t, s.conn, "FETCH c"); got > declared {
		s.t.Errorf("the cursor counted %d rows, but at most %d existed when it was declared", got, declared)
	}
	s.exec("ROLLBACK")
}
