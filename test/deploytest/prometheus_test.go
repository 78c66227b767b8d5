//go:build integration

package deploytest

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startProgram runs a third-party program on h until the test ends.
func (h *host) startProgram(program string, args ...string) {
	log, err := os.Create(h.path("/log"))
	must(h.t, err)
	defer log.Close()
	h.process = exec.Command(program, args...)
	h.process.Dir, h.process.Stdout, h.process.Stderr = h.folder, log, log
	must(h.t, h.process.Start())
}

// TestPrometheus lets a real Prometheus server scrape a process that has ingestion problems. The
// unit tests of the rules (alerts_test.yml) cannot tell whether the metrics and labels exist.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	program := requireEnv(t, "ALLUVIUM_TEST_PROMETHEUS")
	node := startNodeWithIngestionProblems(t)

	// The role "controller" only makes host.call use port 9000, on which Prometheus listens here.
	prometheus := newHost(t, "prometheus", "controller")
	rules, err := filepath.Abs(root + "/deploy/prometheus/alerts.yml")
	must(t, err)
	must(t, os.WriteFile(prometheus.path("prometheus.yml"), fmt.Appendf(nil, `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: alluvium, static_configs: [{targets: ["%s:9000"]}]}]
`, rules, node.address), 0o600))
	prometheus.startProgram(program, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+prometheus.address+":9000")
	query := func(expr string) ([]tree, error) {
		text, err := prometheus.call("GET", "/api/v1/query?query="+url.QueryEscape(expr), "")
		if err != nil {
			return nil, err
		}
		return parseJSON(t, text).at("data/result").list(), nil
	}
	await := func(expr string) {
		t.Helper()
		eventually(t, func() error {
			series, err := query(expr)
			if err == nil && len(series) == 0 {
				err = fmt.Errorf("%s returns no series", expr)
			}
			return err
		})
	}
	await(`ALERTS{alertname="AlluviumStreamUnavailable",component="stream missing"}`)
	await(`absent(ALERTS{alertname="AlluviumNoLeader"})`)
	await(`alluvium_server_consumer_lag_records{table="paused"} == 1`)

	// These metrics have no series until TLS is configured or a background task has run.
	absent := []string{"alluvium_certificate_expiry_timestamp_seconds", "alluvium_controller_subtasks_total"}
	dashboard := read(t, "deploy/grafana/alluvium.json")
	for _, metric := range regexp.MustCompile(`\b(alluvium|go|process)_\w+`).FindAllString(read(t, "deploy/prometheus/alerts.yml")+dashboard, -1) {
		if !slices.Contains(absent, metric) {
			await(metric)
		}
	}
	variables := strings.NewReplacer("$job", "alluvium", "$__rate_interval", "1m")
	for _, panel := range parseJSON(t, dashboard).at("panels").list() {
		for _, target := range panel.at("targets").list() {
			_, err := query(variables.Replace(target.at("expr").text()))
			must(t, err)
		}
	}
}

// startNodeWithIngestionProblems starts a standalone process with a table that rejects a record, a
// paused table with one unread record, and a table whose Kafka cluster is down.
func startNodeWithIngestionProblems(t *testing.T) *host {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events"))
	must(t, err)
	t.Cleanup(kafka.Close)
	doomed, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events"))
	must(t, err)
	t.Cleanup(doomed.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.DefaultProduceTopic("events"))
	must(t, err)
	t.Cleanup(producer.Close)
	produce := func(value string) { must(t, producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()) }

	cs := newContainers(t)
	node := cs.add("node", []string{"standalone"})
	node.role, node.env = "controller", append(node.env, "ALLUVIUM_ADMIN_PASSWORD="+password)
	cs.start(node)
	cs.exec(node, "alluvium", "health", "--wait", waitTimeout.String(), node.url())
	for table, cluster := range map[string]*kfake.Cluster{"events": kafka, "paused": kafka, "missing": doomed} {
		_, err := node.query("prefer", fmt.Sprintf(
			"CREATE TABLE %s (id int) WITH (stream = kafka, stream.topic = 'events', stream.brokers = '%s', stream.start = 'smallest')",
			table, cluster.ListenAddrs()[0]))
		must(t, err)
	}
	doomed.Close()
	produce(`{"id": 1}`)
	produce(`not JSON`)
	node.awaitResult("prefer", "SELECT count(*) FROM system.consumers WHERE table_name = 'paused' AND offset_text = '2'", "1")
	_, err = node.call("POST", "/tables/paused/pauseConsumption", "")
	must(t, err)
	node.awaitResult("prefer", "SELECT state FROM system.consumers WHERE table_name = 'paused'", "PAUSED")
	produce(`{"id": 2}`)
	node.awaitResult("prefer", "SELECT sum(id) FROM events", "3")
	return node.host
}
