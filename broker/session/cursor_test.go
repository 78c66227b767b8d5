package session_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// outcomeOf runs a statement as a front end does. It returns the rows, the command tag or the
// SQLSTATE.
func outcomeOf(s *session.Session, text string) string {
	stmts, err := s.Parse(text)
	if err == nil {
		var p *stmt.Prepared
		if p, err = s.Prepare(ctx, &stmts[0], nil); err == nil {
			var a *answer
			if a, err = execute(ctx, s, p); err == nil && a.columns {
				return strings.Join(a.rows, " ")
			} else if err == nil {
				return a.tag
			}
		}
	}
	s.Fail()
	return sqlerr.Code(err)
}

// play runs a script with one statement per line, and checks each against the expected outcome,
// which is that of PostgreSQL 15.
func play(t *testing.T, s *session.Session, script string) {
	t.Helper()
	for _, line := range strings.Split(strings.TrimSpace(script), "\n") {
		text, want, _ := strings.Cut(line, "=>")
		text, want = strings.TrimSpace(text), strings.TrimSpace(want)
		if got := outcomeOf(s, text); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

func spillEngine(t *testing.T) *session.Engine {
	spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if n := spill.Used(); n != 0 {
			t.Errorf("%d bytes of temporary files are left", n)
		}
	})
	return testengine.New(t).Engine(session.Config{Spill: spill})
}

func TestCursorMoves(t *testing.T) {
	s := openSession(t, spillEngine(t), session.Options{})
	play(t, s, `
		begin                                                              => BEGIN
		declare c scroll cursor for select * from generate_series(1, 10)   => DECLARE CURSOR
		fetch c                                                            => 1
		fetch 3 from c                                                     => 2 3 4
		fetch backward 2 in c                                              => 3 2
		fetch prior from c                                                 => 1
		fetch prior from c                                                 =>
		fetch next from c                                                  => 1
		fetch absolute 7 from c                                            => 7
		fetch relative 0 from c                                            => 7
		fetch relative -3 from c                                           => 4
		fetch relative 2 from c                                            => 6
		fetch -2 from c                                                    => 5 4
		fetch backward -2 from c                                           => 5 6
		fetch last from c                                                  => 10
		fetch forward 0 from c                                             => 10
		fetch absolute -3 from c                                           => 8
		fetch absolute -20 from c                                          =>
		fetch c                                                            => 1
		fetch absolute 0 from c                                            =>
		select name, is_scrollable, is_holdable from pg_cursors            => c|t|f
		move forward 4 from c                                              => MOVE 4
		fetch all from c                                                   => 5 6 7 8 9 10
		fetch 0 from c                                                     =>
		fetch c                                                            =>
		fetch backward all from c                                          => 10 9 8 7 6 5 4 3 2 1
		move all in c                                                      => MOVE 10
		move backward 3 in c                                               => MOVE 3
		fetch first from c                                                 => 1
		move absolute 20 in c                                              => MOVE 0
		close c                                                            => CLOSE CURSOR
		fetch c                                                            => 34000
		rollback                                                           => ROLLBACK
		close c                                                            => 34000
		close all                                                          => CLOSE CURSOR ALL
	`)
}

func TestFinishedCursorCannotMoveBackward(t *testing.T) {
	play(t, openSession(t, spillEngine(t), session.Options{}), `
		begin                                                              => BEGIN
		declare c no scroll cursor for select * from generate_series(1, 3) => DECLARE CURSOR
		fetch all from c                                                   => 1 2 3
		fetch relative -1 from c                                           => 55000`)
}

func TestCursorsAndTransactions(t *testing.T) {
	s := openSession(t, spillEngine(t), session.Options{})
	play(t, s, `
		declare c cursor for select 1                                      => 25P01
		declare h cursor with hold for select * from generate_series(1, 5) => DECLARE CURSOR
		fetch 2 from h                                                     => 1 2
		begin                                                              => BEGIN
		declare c no scroll cursor for select * from generate_series(1, 9) => DECLARE CURSOR
		declare c cursor for select 1                                      => 42P03
		rollback                                                           => ROLLBACK
		begin                                                              => BEGIN
		declare c no scroll cursor for select * from generate_series(1, 9) => DECLARE CURSOR
		fetch 2 from c                                                     => 1 2
		savepoint a                                                        => SAVEPOINT
		declare d cursor for select 4                                      => DECLARE CURSOR
		fetch backward 1 from c                                            => 55000
		fetch c                                                            => 25P02
		rollback to a                                                      => ROLLBACK
		fetch d                                                            => 34000
		rollback to a                                                      => ROLLBACK
		fetch absolute 5 from c                                            => 5
		commit                                                             => COMMIT
		fetch c                                                            => 34000
		fetch all from h                                                   => 3 4 5
		fetch backward 2 from h                                            => 5 4
		begin                                                              => BEGIN
		declare n no scroll cursor with hold for select * from generate_series(1, 9) => DECLARE CURSOR
		fetch 4 from n                                                     => 1 2 3 4
		commit                                                             => COMMIT
		fetch 2 from n                                                     => 5 6
		begin                                                              => BEGIN
		declare r cursor with hold for select 1                            => DECLARE CURSOR
		rollback                                                           => ROLLBACK
		fetch r                                                            => 34000
		begin                                                              => BEGIN
		declare z cursor with hold for select 1 / (3 - g) from generate_series(1, 5) g => DECLARE CURSOR
		commit                                                             => 22012
		fetch z                                                            => 34000
		discard all                                                        => DISCARD ALL
		fetch n                                                            => 34000
	`)
}

// TestHoldCursorSpills reads more rows than a cursor keeps in memory.
func TestHoldCursorSpills(t *testing.T) {
	s := openSession(t, spillEngine(t), session.Options{})
	play(t, s, `
		declare h scroll cursor with hold for select g, repeat('x', 20) from generate_series(1, 100000) g => DECLARE CURSOR
		move 99998 in h                                                   => MOVE 99998
		fetch 5 from h                                                    => 99999|xxxxxxxxxxxxxxxxxxxx 100000|xxxxxxxxxxxxxxxxxxxx
		fetch absolute 54321 from h                                       => 54321|xxxxxxxxxxxxxxxxxxxx
		begin                                                             => BEGIN
		declare c cursor for select * from generate_series(1, 1000000)    => DECLARE CURSOR
		move 900000 in c                                                  => MOVE 900000
		fetch prior from c                                                => 55000
		rollback                                                          => ROLLBACK
	`)
}

func TestPrepareWithUnusedParameters(t *testing.T) {
	testengine.RunScript(t, `
		create table t as select 1 n
		prepare a (int, text) as select n + $1 from t
		prepare b (int) as select 1
		prepare c (int, int) as update t set n = $1
		execute a(1, 'x') => 2
		execute a(1) => 42601
		execute b(5) => 1
		execute b('x') => 22P02
		explain execute a(1, 'x')
		explain execute b(5)
		alter table t add other int
		execute c(3, 4) => UPDATE 1
		execute c(5, 6) => UPDATE 1
		execute a(1, 'x') => 6
		select parameter_types from pg_prepared_statements order by name => {integer,text} {integer} {integer,integer}
		prepare d (unknown) as select 1 => 42P18
	`)
}

func TestSQLPrepare(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	play(t, s, `
		prepare a as select $1::int + 1                    => PREPARE
		execute a(4)                                       => 5
		execute a('41')                                    => 42
		execute a(1 + 2 * 3)                               => 8
		execute a                                          => 42601
		execute a(1, 2)                                    => 42601
		execute a('x')                                     => 22P02
		prepare a as select 1                              => 42P05
		prepare b (text, date) as select upper($1), $2 + 1 => PREPARE
		execute b('x', '2024-02-28')                       => X|2024-02-29
		select name, parameter_types, from_sql from pg_prepared_statements => a|{integer}|t b|{text,date}|t
		prepare c (nonsense) as select 1                   => 42704
		explain (costs off) execute a(1)                   => Project   Output: 2   ->  Values (1 rows)
		deallocate a                                       => DEALLOCATE
		execute a(4)                                       => 26000
		deallocate all                                     => DEALLOCATE ALL
		execute b('x', '2024-02-28')                       => 26000
		notify news                                        => NOTIFY
		select pg_notify('', 'x')                          => 22023
		listen news                                        => LISTEN
		listen "And more"                                  => LISTEN
		select * from pg_listening_channels()              => And more news
		unlisten *                                         => UNLISTEN
	`)
}

func TestTimeoutCoversSpooledRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openSession(t, spillEngine(t), session.Options{})
		mustAsk(t, s, "DECLARE c CURSOR WITH HOLD FOR SELECT generate_series(1, 100000)")
		mustAsk(t, s, "SET statement_timeout = '1s'")
		mustAsk(t, s, "FETCH c")
		time.Sleep(time.Minute) // the time between fetches does not count
		r, err := s.ReadPortal(t.Context(), "c")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if _, err := r.Next(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, err := r.Next(); sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("got %v, want a statement timeout", err)
		}
	})
}
