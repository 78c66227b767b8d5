package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// TestModelsAnswerAlike checks that different parts of the system agree on what each kind of stream
// table can do.
func TestModelsAnswerAlike(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "idle"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	stream := "stream = kafka, stream.topic = idle, stream.brokers = '" + kafka.ListenAddrs()[0] + "'"
	for _, table := range []struct {
		name, definition string
		writable, hasKey bool
	}{
		{"appended", ") WITH (" + stream + ")", false, false},
		{"upserted", ", PRIMARY KEY (k)) WITH (mode = upsert, " + stream + ")", false, true},
		{"deduplicated", ", PRIMARY KEY (k)) WITH (mode = dedup, " + stream + ")", false, true},
		{"mixed", ", PRIMARY KEY (k)) WITH (mode = partial_upsert, compare_by = at, stream.writable = true, " + stream + ")", true, true},
		{"versioned", ", KEY (k)) WITH SYSTEM VERSIONING WITH (" + stream + ")", true, true},
	} {
		script(t, conn, "CREATE TABLE "+table.name+" (k int, v text DEFAULT 'none', at bigint DEFAULT 5"+table.definition)
		inserts := answer(conn, "INSERT INTO "+table.name+" VALUES (1, 'a', 1)") == "INSERT 0 1"
		listed := one[bool](t, conn, "SELECT is_insertable_into = 'YES' FROM information_schema.tables WHERE table_name = $1", table.name)
		if inserts != table.writable || listed != table.writable {
			t.Errorf("%s: INSERT succeeds: %t, is_insertable_into: %t, want %t", table.name, inserts, listed, table.writable)
		}
		groups := answer(conn, "SELECT v FROM "+table.name+" GROUP BY k") != "ERROR 42803"
		listed = one[bool](t, conn, "SELECT count(*) = 1 FROM pg_constraint WHERE contype = 'p' AND conrelid = '"+table.name+"'::regclass")
		// The key of a temporal table is unique only among its current rows, so GROUP BY cannot rely on it.
		if groups != (table.hasKey && table.name != "versioned") || listed != table.hasKey {
			t.Errorf("%s: GROUP BY finds a primary key: %t, pg_constraint: %t, want %t", table.name, groups, listed, table.hasKey)
		}
	}

	// Over every route, an omitted comparison column gets its default, and a merged column keeps its value.
	script(t, conn, "INSERT INTO mixed VALUES (2, 'b', 1)", "INSERT INTO mixed (k) VALUES (1)")
	rowsRequest{table: "mixed", body: `{"k":2}`}.expect(t, n, `200 {"accepted":1`)
	expectAnswer(t, conn, "SELECT * FROM mixed ORDER BY k", "1|a|5, 2|b|5")
}
