package main

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/reference"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// startReferenceNode starts a standalone node with the sample data. It has a certificate and an
// encryption key, because some metrics are registered only with those.
func startReferenceNode(t *testing.T) *node.Node {
	keys := t.TempDir()
	if _, _, err := certs.CreateAuthority(keys, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(keys, "cluster"), []byte(strings.Repeat("5a", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	const anyPort = "127.0.0.1:0"
	n, err := node.StartStandalone(t.Context(), node.Config{
		DataDir: t.TempDir(), ControllerAddr: anyPort, ControllerGRPCAddr: anyPort, RaftAddr: anyPort, BrokerAddr: anyPort, PGAddr: anyPort,
		ServerAddr: anyPort, ServerHTTPAddr: anyPort, MinionAddr: anyPort, Demo: true, Logger: slog.New(slog.DiscardHandler),
		TLSCert: filepath.Join(keys, "ca.crt"), TLSKey: filepath.Join(keys, "ca.key"),
		Encryption: node.Encryption{Config: keyring.Config{ClusterKey: "file:cluster", Dir: keys}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	testutil.Eventually(t, func() error {
		return rest.CheckHealth(t.Context(), httpClient, "http://"+n.Addr("broker-addr")+"/health/readiness")
	})
	runExample(t, n, reference.SampleData)
	return n
}

type metricInfo struct {
	help, kind string
	labels     []string
}

// describedMetric parses prometheus.Desc.String, the only way to read a descriptor.
var describedMetric = regexp.MustCompile(`fqName: "(.*?)", help: (".*?[^\\]"|""), .*variableLabels: \{(.*)\}\}`)

// descCollector describes one metric and collects nothing.
type descCollector struct{ desc *prometheus.Desc }

func (c descCollector) Describe(out chan<- *prometheus.Desc) { out <- c.desc }
func (descCollector) Collect(chan<- prometheus.Metric)       {}

// registeredMetrics adds all metrics of registry to the metrics map. It needs both Gather and
// Describe: Gather omits metrics that have no series yet, and Describe omits metric types and
// unchecked collectors.
func registeredMetrics(t *testing.T, registry *prometheus.Registry, metrics map[string]metricInfo) {
	descs := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descs)
		close(descs)
	}()
	var all []*prometheus.Desc
	for desc := range descs {
		all = append(all, desc)
	}
	for _, desc := range all {
		match := describedMetric.FindStringSubmatch(desc.String())
		if match == nil {
			t.Fatalf("cannot parse %s", desc)
		}
		help, err := strconv.Unquote(match[2])
		if err != nil {
			t.Fatal(err)
		}
		m := metricInfo{help: help, kind: "gauge", labels: strings.Fields(strings.ReplaceAll(match[3], ",", " "))}
		// To learn the metric's type, register its descriptor a second time. The resulting error
		// contains the existing collector.
		var duplicate prometheus.AlreadyRegisteredError
		errors.As(registry.Register(descCollector{desc}), &duplicate)
		switch duplicate.ExistingCollector.(type) {
		case *prometheus.HistogramVec, prometheus.Histogram:
			m.kind = "histogram"
		case *prometheus.GaugeVec:
		default:
			if strings.HasSuffix(match[1], "_total") {
				m.kind = "counter"
			}
		}
		metrics[match[1]] = m
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		m := metricInfo{help: family.GetHelp(), kind: strings.ToLower(family.GetType().String())}
		for _, label := range family.GetMetric()[0].GetLabel() {
			m.labels = append(m.labels, label.GetName())
		}
		metrics[family.GetName()] = m
	}
}

func writeMetricsPage(t *testing.T, pages pageSet, n *node.Node) {
	metrics := map[string]metricInfo{}
	for _, registry := range n.Registries() {
		registeredMetrics(t, registry, metrics)
	}
	p := pages.add("metrics", "Metrics",
		"Every component serves Prometheus metrics at `/metrics` on its HTTP port, including the standard `go_*` and `process_*` metrics. "+
			"A metric with labels is not listed until its first value has been recorded. [Monitoring](../operations/monitoring.md) describes the alerts that use these metrics.")
	for _, section := range [][2]string{
		{"Controller", "alluvium_controller_"}, {"Broker", "alluvium_broker_"}, {"Server", "alluvium_server_"},
		{"Minion", "alluvium_minion_"}, {"All components", "alluvium_"},
	} {
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(metrics)), func(name string) bool { return !strings.HasPrefix(name, section[1]) })
		if len(names) == 0 {
			continue
		}
		p.paragraph("## " + section[0])
		p.table("Metric", "Type", "Labels", "Description")
		for _, name := range names {
			m := metrics[name]
			if m.help == "" {
				t.Errorf("the metric %s has no description: set Help where it is registered", name)
			}
			p.row(inlineCode(name), m.kind, inlineCodeList(slices.Sorted(slices.Values(m.labels))), escapeMarkdown(m.help))
			delete(metrics, name)
		}
	}
}

// requestEndpoint sends a request without a body to the listener of a component.
func requestEndpoint(t *testing.T, n *node.Node, component, method, path string) (status int, body []byte) {
	flag := component + "-addr"
	if component == "server" {
		flag = "server-http-addr"
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.Addr(flag)+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := httpClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err = io.ReadAll(res.Body); err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, body
}

func writeHTTPPages(t *testing.T, pages pageSet, n *node.Node) {
	source := reference.Load("http-api")[0]
	p := pages.add(source.Name, source.Title, source.Intro)
	for _, section := range [][2]string{{"Broker", "broker"}, {"Server", "server"}, {"All components", "all"}} {
		p.paragraph("## " + section[0])
		p.table("Endpoint", "Description")
		for _, e := range source.Entries {
			if e.Attribute("component") == section[1] {
				p.row(inlineCode(e.Heading), e.Description)
			}
		}
	}
	for _, e := range source.Entries {
		checkEntry(t, source.Name, e, "component")
		components := e.Attributes["component"]
		if e.Attribute("component") == "all" {
			components = []string{"controller", "broker", "server"}
		}
		method, path, _ := strings.Cut(e.Heading, " ")
		for _, component := range components {
			// Check that the route exists. A handler can itself respond with 404, so a missing
			// route is recognized by the body that http.NotFound writes.
			status, body := requestEndpoint(t, n, component, method, path)
			if status == http.StatusMethodNotAllowed || strings.HasPrefix(string(body), "404 page not found") {
				t.Errorf("the %s does not serve %s, which has an entry in %shttp-api.txt", component, e.Heading, referenceData)
			}
		}
	}
	writeControllerAPIPage(t, pages, n)
}

func writeControllerAPIPage(t *testing.T, pages pageSet, n *node.Node) {
	var document struct {
		Paths map[string]map[string]struct {
			Summary    string
			Parameters []struct{ Name, In string }
		}
	}
	_, body := requestEndpoint(t, n, "controller", "GET", "/openapi.json")
	if err := json.Unmarshal(body, &document); err != nil {
		t.Fatal(err)
	}
	p := pages.add("controller-api", "Controller API",
		"These are the operations of the controller's HTTP API. `GET /openapi.json` describes their parameters, request bodies and responses. "+
			"Most paths outside `/v1` are [compatible with Apache Pinot](pinot-controller-api.md). "+
			"The [HTTP API](http-api.md) page lists the endpoints of the other components.")
	p.table("Operation", "Description", "Query parameters")
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(document.Paths[path])) {
			operation, name := document.Paths[path][method], strings.ToUpper(method)+" "+path
			if operation.Summary == "" {
				t.Errorf("%s has no description: set the summary of its route in controller/", name)
			}
			var parameters []string
			for _, parameter := range operation.Parameters {
				if parameter.In == "query" {
					parameters = append(parameters, parameter.Name)
				}
			}
			p.row(inlineCode(name), escapeMarkdown(operation.Summary), inlineCodeList(parameters))
		}
	}
}
