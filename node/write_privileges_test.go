package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kfake"
)

// TestPrivilegesFollowTheEffectOfAWrite sends a row with an existing key over every route into every
// table model, under several grants. Whatever the statement is called, it may replace the stored
// row only with UPDATE on the replaced column, and remove it only with DELETE. Conversely, a user
// with all privileges is never refused.
func TestPrivilegesFollowTheEffectOfAWrite(t *testing.T) {
	f := newAccessFixture(t, nil)
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "rows"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	stream := "stream = kafka, stream.topic = rows, stream.brokers = '" + kafka.ListenAddrs()[0] + "', stream.writable = true, deleted_by = gone"
	models := map[string]string{
		"appended":       ")",
		"keyed":          ", PRIMARY KEY (k))",
		"deduplicated":   ", PRIMARY KEY (k)) WITH (mode = dedup)",
		"upserted":       ", PRIMARY KEY (k)) WITH (mode = upsert)",
		"streamed":       ", PRIMARY KEY (k)) WITH (mode = upsert, " + stream + ")",
		"streamed_parts": ", PRIMARY KEY (k)) WITH (mode = partial_upsert, " + stream + ")",
		"versioned":      ", KEY (k)) WITH SYSTEM VERSIONING",
		"forward":        ", KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING",
		"bitemporal":     ", KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
	}
	const all = "INSERT, UPDATE, DELETE"
	grants := []struct {
		privileges           string
		mayUpdate, mayDelete bool
	}{
		{"INSERT", false, false},
		{"INSERT, UPDATE (k, vf, gone)", false, false},
		{"INSERT, UPDATE", true, false},
		{all, true, true},
	}
	routes := []string{
		"INSERT INTO TABLE VALUES (KEY, 2, GONE, '2025-01-01')",
		"INSERT INTO TABLE (k, gone, vf) VALUES (KEY, GONE, '2025-01-01')",
		"INSERT INTO TABLE SELECT KEY, 2, GONE, '2025-01-01'",
		"INSERT INTO TABLE VALUES (KEY, 2, GONE, '2025-01-01') ON CONFLICT DO NOTHING",
		"INSERT INTO TABLE VALUES (KEY, 2, GONE, '2025-01-01') ON CONFLICT (k) DO UPDATE SET n = 2, gone = GONE",
		"INSERT INTO TABLE VALUES (KEY, 2, GONE, '2025-01-01') ON CONFLICT (k) DO UPDATE " +
			"SET n = excluded.n, gone = excluded.gone, vf = excluded.vf, vt = excluded.vt",
		"WITH w AS (INSERT INTO TABLE VALUES (KEY, 2, GONE, '2025-01-01') RETURNING k) SELECT * FROM w",
		"MERGE INTO TABLE USING (SELECT 1) s ON false WHEN NOT MATCHED THEN INSERT VALUES (KEY, 2, GONE, '2025-01-01')",
		"PUT INTO TABLE VALUES (KEY, 2, GONE, '2025-01-01')",
		"PUT INTO TABLE (k, gone, vf) VALUES (KEY, GONE, '2025-01-01')",
		"UPDATE TABLE SET gone = GONE WHERE k = KEY",
		"KEY,2,GONE,2025-01-01,\n",
		`{"k": KEY, "n": 2, "gone": GONE, "vf": "2025-01-01"}`,
	}
	// write sends SQL, CSV with COPY or JSON over HTTP, and reports whether it was refused for lack of privileges.
	write := func(table, text string) (denied bool) {
		var err error
		switch {
		case strings.HasPrefix(text, "{"):
			status, _ := ask(t, f.n, "broker-addr", "POST /v1/tables/"+table+"/rows", func(r *http.Request) {
				r.SetBasicAuth("eve", testPassword)
				r.Header.Set("Content-Type", "application/x-ndjson")
				r.Body, r.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
			})
			return status == http.StatusForbidden
		case strings.HasSuffix(text, "\n"):
			_, err = f.eve.PgConn().CopyFrom(t.Context(), strings.NewReader(text), "COPY "+table+" FROM STDIN (FORMAT csv)")
		default:
			_, err = f.eve.PgConn().Exec(t.Context(), text).ReadAll()
		}
		var e *pgconn.PgError
		return errors.As(err, &e) && e.Code == "42501"
	}
	replaced, removed := map[string]bool{}, 0
	for table, definition := range models {
		run(t, f.admin, "CREATE TABLE "+table+" (k int, n int, gone bool, vf date, vt date"+definition,
			fmt.Sprintf("INSERT INTO %s SELECT k, 1, false, '2025-01-01' FROM generate_series(1, %d) k", table, 2*len(grants)*len(routes)))
		key := 0
		for _, g := range grants {
			run(t, f.admin, "REVOKE ALL ON "+table+" FROM eve", "GRANT SELECT, "+g.privileges+" ON "+table+" TO eve")
			for _, route := range routes {
				for _, gone := range []string{"false", "true"} {
					key++
					text := strings.NewReplacer("TABLE", table, "KEY", fmt.Sprint(key), "GONE", gone).Replace(route)
					denied := write(table, text)
					// The stored row has n = 1. The result is -1 if the key has no row.
					switch one[int](t, f.admin, fmt.Sprintf("SELECT coalesce(max((n IS NOT DISTINCT FROM 1)::int), -1) FROM %s WHERE k = %d", table, key)) {
					case 0:
						if replaced[route] = true; !g.mayUpdate {
							t.Errorf("%s with %s: %s replaced the row", table, g.privileges, text)
						}
					case -1:
						if removed++; !g.mayDelete {
							t.Errorf("%s with %s: %s removed the row", table, g.privileges, text)
						}
					}
					if denied && (g.privileges == all || table == "appended" && !strings.Contains(route, "UPDATE")) {
						t.Errorf("%s with %s: %s was denied", table, g.privileges, text)
					}
				}
			}
		}
	}
	// Only DO NOTHING and the UPDATE of another column can never replace the row.
	if len(replaced) != len(routes)-2 || removed == 0 {
		t.Errorf("%d rows were removed, and only these routes replaced a row: %v", removed, replaced)
	}
}
