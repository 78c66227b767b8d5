package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// shop is a test fixture: a running node with a Kafka topic, and tables that identify people by
// customer ID and by a hashed email address.
type shop struct {
	*installation
	conn  *pgx.Conn
	api   *rest.Client
	topic *kgo.Client
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		if _, err := s.conn.Exec(s.t.Context(), statement); err != nil {
			s.t.Fatalf("%s: %v", statement, err)
		}
	}
}

// until waits until get returns want.
func (s *shop) until(what, want string, get func() string) {
	s.t.Helper()
	testutil.EventuallyWithin(s.t, 3*testutil.Timeout, func() error {
		if got := get(); got != want {
			return fmt.Errorf("%s: %s, want %s", what, got, want)
		}
		return nil
	})
}

func (s *shop) query(query string) (answer string) {
	if err := s.conn.QueryRow(s.t.Context(), "SELECT coalesce(("+query+")::text, '')").Scan(&answer); err != nil {
		return err.Error()
	}
	return answer
}

func (s *shop) expect(query, want string) {
	s.t.Helper()
	s.until(query, want, func() string { return s.query(query) })
}

func (s *shop) produce(records ...string) {
	s.t.Helper()
	for _, record := range records {
		s.must(s.topic.ProduceSync(s.t.Context(), &kgo.Record{Topic: "clicks", Value: []byte(record)}).FirstErr())
	}
}

// filesWith lists the installation's files that contain text.
func (s *shop) filesWith(text string) (names string) {
	filepath.WalkDir(filepath.Join(s.dir, "data"), func(path string, _ fs.DirEntry, _ error) error {
		if b, _ := os.ReadFile(path); bytes.Contains(b, []byte(text)) { // files may be deleted concurrently
			names += path + " "
		}
		return nil
	})
	return names
}

func (s *shop) privacy(code int, want string, args ...string) string {
	s.t.Helper()
	cmd := program(s.t.Context(), append([]string{"privacy", "--controller", s.api.Address}, args...)...)
	return s.run(cmd, code, want)
}

func openShop(t *testing.T) *shop {
	s := &shop{installation: install(t)}
	s.api = &rest.Client{Address: "http://" + s.addrs["controller-addr"], User: "admin", Password: testPassword}
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "clicks"))
	s.must(err)
	t.Cleanup(kafka.Close)
	s.topic, err = kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...))
	s.must(err)
	t.Cleanup(s.topic.Close)
	s.until("connecting", "<nil>", func() string {
		s.conn, err = pgx.Connect(t.Context(), "postgres://admin:"+testPassword+"@"+s.addrs["pg-addr"]+
			"/alluvium?sslmode=disable&default_query_exec_mode=simple_protocol")
		return fmt.Sprint(err)
	})
	t.Cleanup(func() { s.conn.Close(t.Context()) })
	s.must(s.api.Do(t.Context(), "POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"1s"}`), nil))
	const hashed = `config = '{"ingestionConfig":{"privacyConfigs":[{"columnName":"email","treatment":"HASH","key":"${env:PRIVACY_KEY}"},
		{"columnName":"zip","treatment":"TRUNCATE","length":2}]}}'`
	s.exec(`CREATE TABLE clicks (customer bigint, email text, zip text, page text) WITH (stream = kafka, stream.topic = 'clicks',
			stream.brokers = '`+kafka.ListenAddrs()[0]+`', `+hashed+`)`,
		`CREATE TABLE people (email text PRIMARY KEY, zip text, visits int) WITH (`+hashed+`)`,
		`CREATE TABLE quotas (customer int, quota int, vf date, vt date, KEY (customer), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING`)
	return s
}

var erasing = flag.Bool("erasing", false, "run TestPrivacy to its end, which waits for the files of six tables to be deleted")

func TestPrivacy(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	s := openShop(t)
	const annsPage = "/a-page-that-only-she-saw"
	s.produce(`{"customer":4711,"email":"ann@example.org","zip":"10115","page":"`+annsPage+`"}`,
		`{"customer":"ann@example.org"}`, `{"customer":5,"email":"bob@example.org","zip":"80331","page":"/"}`)
	s.exec(`INSERT INTO people VALUES ('ann@example.org', '10115', 1)`,
		`INSERT INTO people SELECT 'ann@example.org', '10115', 1 ON CONFLICT (email) DO UPDATE SET visits = people.visits + 1`,
		`UPDATE people SET visits = visits + 1`,
		`PUT INTO quotas VALUES (4711, 1, '2024-01-01', NULL), (5, 1, '2024-01-01', NULL)`, `PUT INTO quotas VALUES (4711, 2, '2024-01-01', NULL)`)
	_, err := s.conn.PgConn().CopyFrom(t.Context(), strings.NewReader("bob@example.org\t80331\t1\n"), "COPY people FROM STDIN")
	s.must(err)
	s.expect("SELECT string_agg(customer || ' ' || p.zip || ' ' || visits, ', ' ORDER BY customer) FROM clicks JOIN people p USING (email, zip)",
		"5 80 1, 4711 10 3")
	s.expect("SELECT count(*) FROM system.ingestion_errors WHERE reason LIKE 'customer: %' AND reason || record NOT LIKE '%ann@%'", "1")

	s.exec(`CREATE MATERIALIZED VIEW seen AS SELECT customer, page FROM clicks`,
		`CREATE MATERIALIZED VIEW counted AS SELECT page, count(*) AS n FROM clicks GROUP BY page`)
	s.must(s.api.Do(t.Context(), "POST", "/v1/tables/clicks/backup", []byte(`{"name":"monday"}`), nil))
	s.must(s.api.Do(t.Context(), "POST", "/v1/tables/clicks/clone", []byte(`{"name":"twin"}`), nil))
	s.expect("SELECT count(*) FROM twin", "2")
	if clear, page := s.filesWith("@example.org"), s.filesWith(annsPage); clear != "" || page == "" {
		t.Fatalf("addresses are in %q, her page in %q", clear, page)
	}

	// The search silently skips a column whose type cannot hold the value, as in the table flags.
	// If the type could hold the value but cannot be searched, as in the table scores, the command
	// reports the table.
	s.exec(`CREATE TABLE flags (email boolean, customer date)`, `CREATE TABLE scores (customer numeric)`)
	s.privacy(1, `(?s)clicks_REALTIME +1 +SELECT.*not searched: table scores`, "find", "customer=4711")
	s.exec(`CREATE TABLE former AS SELECT 4711 AS customer, '`+annsPage+`' AS page`, `CREATE TABLE unrelated AS SELECT 1 AS n`)
	s.exec(`ALTER TABLE former DROP customer`, `DROP TABLE scores, former, unrelated`)
	s.exec(`CREATE TABLE letters AS SELECT 1 AS n, 'ann@example.org' AS email`, `ALTER TABLE letters DROP email`,
		`ALTER TABLE quotas ADD phone text`, `ALTER TABLE quotas DROP phone`)
	s.privacy(0, `dropped column "email" of table letters`, "find", "email=ann@example.org")
	s.privacy(0, `will delete them: former`, "find", "customer=4711")
	s.privacy(1, `quotas: its history has the dropped column "phone"`, "find", "phone=1")

	ann := []string{"customer=4711", "email=ann@example.org"}
	s.privacy(1, `no table has a column "client"`, "find", "client=1")
	s.privacy(1, "cannot search for a person", "find", "zip=10115")
	s.privacy(0, `(?s)clicks_REALTIME +1 +SELECT.*people +1 +SELECT.*quotas +2 +SELECT.*seen +1 +SELECT.*twin\w* +1 +SELECT`,
		append([]string{"find"}, ann...)...)
	if !*erasing {
		return
	}
	out := s.privacy(0, `"deletedBackups": \[\s+"monday"`, append([]string{"erase", "--yes", "--delete-backups"}, ann...)...)
	var r struct{ Tables []json.RawMessage }
	s.must(json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &r))
	if len(r.Tables) != 6 || strings.Contains(out, "ann@") {
		t.Errorf("the receipt is %s", out)
	}
	s.expect("SELECT string_agg(table_name, ' ') FROM system.dropped_tables", "unrelated")
	const left = `SELECT concat_ws(' ', (SELECT string_agg(page, '') FROM clicks), (SELECT string_agg(page, '') FROM twin), (SELECT string_agg(page, '') FROM seen),
		(SELECT string_agg(page, '') FROM counted), (SELECT string_agg(zip, '') FROM people), (SELECT sum(customer) FROM quotas FOR SYSTEM_TIME ALL FOR VALID_TIME ALL))`
	s.expect(left, "/ / / / 80 5")
	if files := s.filesWith(annsPage) + s.filesWith("ann@"); files != "" {
		t.Errorf("erased data remains in %s", files)
	}

	// Replay the stream from the start, with one more record of the erased person.
	before := s.query("SELECT _segment FROM clicks")
	s.produce(`{"customer":6,"email":"ann@example.org","page":"/again"}`)
	s.must(s.api.Do(t.Context(), "POST", "/tables/clicks/pauseConsumption", nil, nil))
	s.until("rewinding", "<nil>", func() string {
		return fmt.Sprint(s.api.Do(t.Context(), "POST", "/tables/clicks/resumeConsumption?consumeFrom=smallest", nil, nil))
	})
	s.produce(`{"customer":7,"page":"/last"}`)
	s.expect("SELECT string_agg(page, ' ' ORDER BY page) FROM clicks WHERE NOT EXISTS (SELECT FROM clicks WHERE _segment = '"+before+"')", "/ /last")
}
