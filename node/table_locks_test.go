package node

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
)

// answerLater runs sql in the background. The returned function waits for its answer.
func answerLater(conn *pgx.Conn, sql string) func() string {
	done := make(chan string, 1)
	go func() { done <- answer(conn, sql) }()
	return func() string { return <-done }
}

// Two sessions' table locks conflict as they do in PostgreSQL.
func TestTableLockModes(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE lock_modes (id int)")
	modes := []struct{ name, conflicts string }{
		{"ACCESS SHARE", ".......X"},
		{"ROW SHARE", "......XX"},
		{"ROW EXCLUSIVE", "....XXXX"},
		{"SHARE UPDATE EXCLUSIVE", "...XXXXX"},
		{"SHARE", "..XX.XXX"},
		{"SHARE ROW EXCLUSIVE", "..XXXXXX"},
		{"EXCLUSIVE", ".XXXXXXX"},
		{"ACCESS EXCLUSIVE", "XXXXXXXX"},
	}
	for _, held := range modes {
		script(t, a, "BEGIN", "LOCK lock_modes IN "+held.name+" MODE")
		for i, wanted := range modes {
			want := "LOCK TABLE, 1"
			if held.conflicts[i] == 'X' {
				want = "ERROR 55P03"
			}
			expectAnswer(t, b, "LOCK lock_modes IN "+wanted.name+" MODE NOWAIT; SELECT 1", want)
		}
		script(t, a, "COMMIT")
	}
}

func TestTableLockBlocksWriters(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE lock_other (id int)")
	for i, definition := range []string{
		"(id int, v int)",
		"(id int PRIMARY KEY, v int)",
		"(id int PRIMARY KEY, v int) WITH (mode = upsert)",
		"(id int PRIMARY KEY, v int) WITH SYSTEM VERSIONING",
	} {
		table := fmt.Sprint("lock_writers", i)
		script(t, a, "CREATE TABLE "+table+definition, "INSERT INTO "+table+" VALUES (1, 0)", "BEGIN", "LOCK "+table)
		scripted(t, b, fmt.Sprintf(`
SET lock_timeout = 1
INSERT INTO %[1]s VALUES (9, 0) -- 55P03
UPDATE %[1]s SET v = 9 -- 55P03
DELETE FROM %[1]s -- 55P03
TRUNCATE %[1]s -- 55P03
SELECT 1; SELECT * FROM %[1]s FOR UPDATE -- 55P03
BEGIN; INSERT INTO %[1]s VALUES (9, 0); COMMIT -- 55P03
INSERT INTO lock_other SELECT id FROM %[1]s
RESET lock_timeout
SET statement_timeout = 50
INSERT INTO %[1]s VALUES (9, 0) -- 57014
RESET statement_timeout`, table))

		// The holder can write. A waiting writer proceeds after it, and loses none of its changes.
		update := answerLater(b, "UPDATE "+table+" SET v = v + 10 WHERE id = 1")
		script(t, a, "UPDATE "+table+" SET v = v + 1", "COMMIT")
		if got := update(); got != "UPDATE 1" {
			t.Errorf("%s: the waiting UPDATE gave %s", definition, got)
		}
		script(t, a, "BEGIN", "LOCK "+table+" IN SHARE MODE")
		insert := answerLater(b, "INSERT INTO "+table+" VALUES (2, 0)")
		expectAnswer(t, a, "SELECT count(*) FROM "+table+"; COMMIT", "1, COMMIT")
		if got := insert(); got != "INSERT 0 1" {
			t.Errorf("%s: the waiting INSERT gave %s", definition, got)
		}
		expectAnswer(t, a, "SELECT id, v FROM "+table+" ORDER BY id", "1|11, 2|0")
	}
}

func TestTableLockBlocksSchemaChanges(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE lock_ddl (id int)", "BEGIN", "SAVEPOINT s", "LOCK lock_ddl IN ACCESS SHARE MODE")
	scripted(t, b, `
SET lock_timeout = 1
INSERT INTO lock_ddl VALUES (1)
ALTER TABLE lock_ddl ALTER id TYPE text -- 55P03
ALTER TABLE lock_ddl RENAME id TO k -- 55P03
ALTER TABLE lock_ddl RENAME TO lock_renamed -- 55P03
TRUNCATE lock_ddl -- 55P03
DROP TABLE public.lock_ddl -- 55P03`)
	script(t, a, "ROLLBACK TO s")
	script(t, b, "BEGIN", "ALTER TABLE lock_ddl ADD v int")
	expectAnswer(t, a, "LOCK lock_ddl IN ACCESS SHARE MODE NOWAIT", "ERROR 55P03")
	script(t, b, "COMMIT")
}

func TestTableLockDeadlock(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE lock_cycle (id int)")
	var commits []func() string
	for _, conn := range []*pgx.Conn{a, b} {
		script(t, conn, "BEGIN", "LOCK lock_cycle IN SHARE MODE", "INSERT INTO lock_cycle VALUES (1)")
	}
	for _, conn := range []*pgx.Conn{a, b} {
		commits = append(commits, answerLater(conn, "COMMIT"))
	}
	if first, second := commits[0](), commits[1](); min(first, second) != "COMMIT" || max(first, second) != "ERROR 40P01" {
		t.Errorf("the commits gave %s and %s", first, second)
	}
	expectAnswer(t, a, "SELECT count(*) FROM lock_cycle", "1")
}

func TestTableLockPrivileges(t *testing.T) {
	n := sharedNode(t)
	script(t, connect(t, n), "CREATE TABLE lock_granted (id int)", "CREATE TABLE lock_secret (id int)",
		"CREATE USER lock_reader PASSWORD '"+testPassword+"'", "GRANT SELECT ON lock_granted TO lock_reader")
	scripted(t, login(t, n, "lock_reader"), `
SELECT 1; LOCK lock_granted IN ACCESS SHARE MODE
SELECT 1; LOCK lock_granted IN SHARE MODE -- 42501
SELECT 1; LOCK lock_secret IN ACCESS SHARE MODE -- 42501`)
}
