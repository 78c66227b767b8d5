package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// pg_dump creates a table with the options in pg_class, and adds its primary key in a later statement.
func TestRestoreAddsPrimaryKeyLast(t *testing.T) {
	conn := connect(t, sharedNode(t))
	_, brokers := fakeKafka(t, kfake.SeedTopics(1, "dumped"))
	stream := "stream = kafka, stream.topic = 'dumped', stream.brokers = '" + brokers + "'"
	const columns = `id int NOT NULL, "a, ""b""" int NOT NULL, v int`
	for i, options := range []string{
		"buckets = 2", "mode = upsert", "mode = partial_upsert, compare_by = v", "mode = dedup",
		"mode = upsert, " + stream, "mode = dedup, " + stream, "mode = upsert, stream.writable = true, " + stream,
	} {
		name := fmt.Sprint("dumped", i)
		script(t, conn, fmt.Sprintf(`CREATE TABLE %s (%s, PRIMARY KEY ("a, ""b""", id)) WITH (%s)`, name, columns, options))
		want := answer(conn, "SHOW CREATE TABLE "+name)
		if strings.Contains(want, "config") {
			t.Errorf("the definition contains Pinot's JSON:\n%s", want)
		}
		dumped := one[[]string](t, conn, `SELECT array_agg(quote_ident(option_name) || '=' || quote_literal(option_value))
			FROM pg_class, pg_options_to_table(reloptions) WHERE relname = $1`, name)
		key := one[string](t, conn, "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = $1", name+"_pkey")
		script(t, conn, "DROP TABLE "+name,
			fmt.Sprintf("CREATE TABLE %s (%s) WITH (%s)", name, columns, strings.Join(dumped, ", ")),
			fmt.Sprintf("ALTER TABLE ONLY %s ADD CONSTRAINT %[1]s_pkey %s", name, key))
		if got := answer(conn, "SHOW CREATE TABLE "+name); got != want {
			t.Errorf("the restored table is\n%s\nwant\n%s", got, want)
		}
		scripted(t, conn, "ALTER TABLE "+name+" ADD PRIMARY KEY (v) -- 42P16\nDROP TABLE "+name)
	}
}
