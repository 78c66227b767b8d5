package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

const secretTable = `{"tableName":"events","tableType":"REALTIME",
 "segmentsConfig":{"timeColumnName":"ts","replication":"1"},
 "tableIndexConfig":{"loadMode":"MMAP",INDEX "streamConfigs":{"streamType":"kafka",
 "stream.kafka.topic.name":"events","stream.kafka.broker.list":"localhost:9092","security.protocol":"SASL_SSL","sasl.mechanism":"PLAIN",
 "sasl.jaas.config":"org.apache.kafka.common.security.plain.PlainLoginModule required username=\"u\" password=\"hunter2\";"}}}`

func secretConfig(index string) string { return strings.Replace(secretTable, "INDEX", index, 1) }

// A stream password appears in no response and no log line.
func TestSecretsOfTables(t *testing.T) { testutil.VirtualTime(t, testSecretsOfTables) }

func testSecretsOfTables(t *testing.T) {
	var log bytes.Buffer
	n := startSingleNode(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	must := func(method, path, body string) string {
		t.Helper()
		status, answer := n.call(t, method, path, body)
		if status != 200 {
			t.Fatalf("%s %s: %d %s", method, path, status, answer)
		}
		return answer
	}
	must("POST", "/schemas", testSchema)
	if out := must("POST", "/tables/validate", secretConfig("")); strings.Contains(out, "hunter2") {
		t.Errorf("validation shows the password: %s", out)
	}
	must("POST", "/tables", secretConfig(""))
	for _, rt := range n.routes() {
		if rt.Method == "GET" {
			path := strings.NewReplacer("{table}", "events", "{schema}", "events").Replace(rt.Path)
			if status, body := n.call(t, "GET", path, ""); strings.Contains(body, "hunter2") {
				t.Errorf("GET %s: %d shows the password", path, status)
			}
		}
	}

	// A redacted config can be edited and submitted again.
	var shown struct{ REALTIME json.RawMessage }
	n.get(t, "/tables/events", &shown)
	if !strings.Contains(string(shown.REALTIME), `"sasl.jaas.config":"********"`) {
		t.Errorf("shown config: %s", shown.REALTIME)
	}
	changed := strings.Replace(string(shown.REALTIME), `"loadMode":"MMAP",`, `"loadMode":"MMAP","invertedIndexColumns":["user"],`, 1)
	must("PUT", "/tables/events", changed)
	tab := n.State().TableByName("events")
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		t.Fatal(err)
	}
	if got := def.Config.Stream.Properties["sasl.jaas.config"]; !strings.Contains(got, `password="hunter2"`) || len(def.Config.Indexing.Inverted) != 1 {
		t.Errorf("after the change the config is %q with %v", got, def.Config.Indexing.Inverted)
	}
	if strings.Contains(string(tab.ConfigJson), "hunter2") {
		t.Error("the secret is kept in the config")
	}
	other := strings.ReplaceAll(strings.ReplaceAll(changed, `"events"`, `"other"`), "sasl.jaas.config", "ssl.key.password")
	if status, body := n.call(t, "POST", "/tables", other); status != 400 || !strings.Contains(body, "with the actual value") {
		t.Errorf("placeholder without a stored secret: %d %s", status, body)
	}
	for _, change := range [][2]string{{"localhost:9092", "elsewhere:9092"}, {"SASL_SSL", "SASL_PLAINTEXT"}} {
		redirected := strings.Replace(changed, change[0], change[1], 1)
		if status, body := n.call(t, "POST", "/tables/validate", redirected); status != 400 || !strings.Contains(body, "with the actual value") {
			t.Errorf("the stored secret is used with %s: %d %s", change[1], status, body)
		}
		must("POST", "/tables/validate", strings.Replace(secretConfig(""), change[0], change[1], 1))
	}
	guesses := strings.Replace(changed, `["user"]`, `["hunter1 hunter2"]`, 1)
	if status, body := n.call(t, "PUT", "/tables/events", guesses); status != 400 || !strings.Contains(body, "hunter1 hunter2") {
		t.Errorf("the error tells which guess is right: %d %s", status, body)
	}
	if strings.Contains(log.String(), "hunter2") {
		t.Errorf("the log shows the password")
	}
	checkWatch(t, n, tab)
}

// A translation moves a single stream out of streamConfigMaps, and so changes the path of its secret.
func TestSecretSurvivesTranslation(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(*Config) {})
		const config = `{"tableName":"events_REALTIME","tableIndexConfig":{"invertedIndexColumns":["user"]},
 "ingestionConfig":{"streamIngestionConfig":{"streamConfigMaps":[
  {"streamType":"kafka","stream.kafka.topic.name":"events","stream.kafka.broker.list":"localhost:9092","sasl.password":"hunter2"}]}}}`
		for _, request := range [][2]string{{"/schemas", testSchema}, {"/tables", config}, {"/v1/tables/events/columns/user/rename?to=who", ""}} {
			if status, answer := n.call(t, "POST", request[0], request[1]); status != 200 {
				t.Fatalf("POST %s: %d %s", request[0], status, answer)
			}
		}
		tab := n.State().TableByName("events")
		if doc := string(tab.ConfigJson); strings.Contains(doc, "streamConfigMaps") || strings.Contains(doc, "hunter2") {
			t.Errorf("stored config: %s", doc)
		}
		def, err := clusterstate.DecodeTable(tab)
		if err != nil || def.Config.Stream.Properties["sasl.password"] != "hunter2" {
			t.Errorf("the secret was lost: %v", err)
		}
	})
}

// checkWatch checks that only watchers that request secrets receive them.
func checkWatch(t *testing.T, n *testNode, tab *pb.Table) {
	t.Helper()
	enough := errors.New("enough")
	for _, secrets := range []bool{false, true} {
		var got *pb.Table
		err := n.Watch(context.Background(), &pb.WatchRequest{Secrets: secrets}, func(ev *pb.WatchEvent) error {
			for _, c := range ev.Changes {
				if c.GetTable() != nil {
					got = c.GetTable()
				}
			}
			if ev.Index == 0 || !ev.SnapshotEnd {
				t.Errorf("event %v", ev)
			}
			return enough
		})
		if !errors.Is(err, enough) || got.GetName() != tab.Name || (len(got.Secrets) > 0) != secrets {
			t.Errorf("watching with secrets %v: table %v, %v", secrets, got, err)
		}
	}
	if len(tab.Secrets) != 1 {
		t.Error("the state lost the secrets")
	}
}

func TestSecretsStayWithTheirStream(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(*Config) {})
		stream := func(name, password string) string {
			return `{"streamType":"kafka","stream.kafka.topic.name":"` + name + `","stream.kafka.broker.list":"` + name + `:9092",
			"security.protocol":"SASL_SSL","sasl.mechanism":"PLAIN","sasl.username":"u","sasl.password":"` + password + `"}`
		}
		f := func(path, first, second string, want int) {
			t.Helper()
			config := `{"tableName":"events","tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts","replication":"1"},
			"ingestionConfig":{"streamIngestionConfig":{"streamConfigMaps":[` + first + "," + second + `]}}}`
			if status, body := n.call(t, "POST", path, config); status != want {
				t.Fatalf("%s: %d %s", path, status, body)
			}
		}
		n.call(t, "POST", "/schemas", testSchema)
		f("/tables", stream("a", "first secret"), stream("b", "second secret"), 200)
		f("/tables/validate", stream("a", "********"), stream("b", "********"), 200)
		f("/tables/validate", stream("b", "********"), stream("a", "********"), 400)
		f("/tables/validate", stream("a", "********"), stream("c", "********"), 400)
		f("/tables/validate", stream("a", "********"), stream("c", "third secret"), 200)

		// A placeholder for a stream that has no stored password must not get that of the other stream.
		if status, body := n.call(t, "DELETE", "/tables/events", ""); status != 200 {
			t.Fatalf("%d %s", status, body)
		}
		n.call(t, "POST", "/schemas", testSchema)
		f("/tables", stream("a", "first secret"), stream("b", "${env:ALLUVIUM_TEST_PASSWORD}"), 200)
		f("/tables/validate", stream("a", "********"), stream("b", "********"), 400)
	})
}

func TestSealedSecretsOfTables(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(*Config) {})
		n.call(t, "POST", "/schemas", testSchema)
		if status, body := n.call(t, "POST", "/tables", secretConfig("")); status != 200 {
			t.Fatalf("%d %s", status, body)
		}
		seal, _ := archive.Seal("forgotten")
		sealed := n.State().WithSecrets(seal)
		// The state machine decodes tables while it replays an archive.
		if _, err := clusterstate.DecodeTable(sealed.TableByName("events")); err != nil {
			t.Error(err)
		}
		dir := t.TempDir()
		if _, err := recovery.Restore(t.Context(), recovery.RestoreConfig{DataDir: dir, Imported: sealed}); err != nil {
			t.Fatal(err)
		}
		n.stop()
		startSingleNode(t, func(c *Config) { c.DataDir = dir }).stop()
		if _, err := recovery.Restore(t.Context(), recovery.RestoreConfig{DataDir: dir}); err != nil {
			t.Errorf("recovering the restored cluster from its log: %v", err)
		}
	})
}

func TestPartsOfLargeCommandHaveNoSecrets(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		secrets := map[string]string{"/password": `"hunter2"`}
		n := startSingleNode(t, nil)
		create := &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: &pb.Table{
			Name: "events", Type: "OFFLINE", Schema: clusterstate.MustParseSchema([]byte(testSchema)), ConfigJson: []byte(`{}`), Secrets: secrets,
		}}}}
		padding := &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "padding", Value: strings.Repeat("x", 5<<20)}}}
		if err := n.cluster.ProposeLarge(t.Context(), &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{create, padding}}}}); err != nil {
			t.Fatal(err)
		}
		if got := n.State().TableByName("events").GetSecrets(); !maps.Equal(got, secrets) {
			t.Errorf("the table has the secrets %v", got)
		}
		testutil.Eventually(t, func() error {
			st, err := archive.Read(t.Context(), n.gc.DeepStore, n.State().ClusterID, "not the secret")
			if err != nil || st.TableByName("events") == nil {
				return fmt.Errorf("the table is not archived: %w", err)
			}
			if got := st.TableByName("events").Secrets["/password"]; !archive.Sealed(got) {
				return fmt.Errorf("the archive reveals %s", got)
			}
			return nil
		})
	})
}
