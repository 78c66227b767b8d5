//go:build integration

package deploytest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// TestStack boots the machines of the synthesized CloudFormation stack from their user data
// scripts, and runs the workload of AWS's Pinot sample while machines are replaced.
func TestStack(t *testing.T) {
	t.Parallel()
	c := newCloud(t, readTemplate(t, requireEnv(t, "ALLUVIUM_TEST_TEMPLATE")))
	s := &sample{t: t, cloud: c, rng: rand.New(rand.NewPCG(1, 2))}
	s.kinesis("CreateStream", map[string]any{"ShardCount": 4})
	roles := map[string][]*machine{}
	for _, group := range c.groups() {
		n, _ := strconv.Atoi(c.resources[group].at("Properties/MinSize").text())
		var made []*machine
		for i := range n {
			made = append(made, c.launch(group, region+string(rune('a'+i%3))))
		}
		for _, m := range made {
			roles[m.role] = append(roles[m.role], m.signalled())
		}
	}
	controllers, broker := roles["controller"], roles["broker"][0].host
	c.invoke("FunctionsApply", nil)
	s.putRecord("{not JSON")
	s.put(6000)
	s.check("consuming", broker)

	_, err := controllers[0].call("POST", "/tables/kinesisTable/forceCommit", "")
	must(t, err)
	broker.awaitResult("require", "SELECT sum(rows) FROM system.segments WHERE state = 'DURABLE'", "6000")
	s.put(500)
	s.check("sealed", broker)
	broker.awaitResult("require", "COPY kinesisTable TO 's3://bucket/files/orders/' (FORMAT parquet); SELECT 1", "1")
	checkMonitoring(t, c, roles)

	// Upgrade one controller, starting its replacement before it stops. Then lose all controllers
	// at once.
	next := c.launch(controllers[0].group, controllers[0].zone)
	<-next.refused
	must(t, controllers[0].terminate(syscall.SIGTERM))
	controllers[0] = next.signalled()
	for _, m := range controllers {
		m.terminate(os.Kill)
	}
	for i, m := range controllers {
		controllers[i] = c.launch(m.group, m.zone)
	}
	for _, m := range controllers {
		m.signalled()
	}
	s.put(500)
	s.check("with new controllers", broker)

	// The lifecycle hooks must drain a server before they allow its termination.
	old := roles["server"][0]
	fresh := c.launch(old.group, old.zone)
	c.lifecycle(fresh, "launch", "LAUNCHING")
	c.lifecycle(old, "terminate", "TERMINATING")
	if held, err := controllers[0].call("GET", "/segments/kinesisTable/servers", ""); err != nil || strings.Contains(held, "_"+old.address+"_") {
		t.Errorf("%s was released while it held segments: %s, %v", old.address, held, err)
	}
	must(t, old.terminate(syscall.SIGTERM))
	s.put(500)
	s.check("with a new server", broker)
	eventually(t, func() error {
		all, err := controllers[0].instances()
		if _, known := all[old.address]; known || all[fresh.address].Pool != old.zone {
			return fmt.Errorf("the cluster knows %v", all)
		}
		return err
	})
	eventually(t, func() error { _, err := controllers[0].call("GET", "/v1/scale", ""); return err })
	c.invoke("FunctionsHooks", map[string]string{"detail-type": "Scheduled Event"})
	c.expectActions("autoscaling:SetDesiredCapacity", "autoscaling:SetDesiredCapacity")
}

// checkMonitoring checks that the metrics of the alarms and dashboards exist.
func checkMonitoring(t *testing.T, c *cloud, roles map[string][]*machine) {
	eventually(t, func() error {
		line := parseJSON(t, c.invoke("FunctionsMetrics", nil))
		for _, id := range c.all("CloudWatch::Alarm") {
			alarm := c.resources[id].at("Properties")
			if alarm.at("Namespace").text() != "Alluvium" {
				continue
			}
			value, measured := line.at(alarm.at("MetricName").text()).v.(float64)
			limit, below := alarm.at("Threshold").v.(float64), strings.HasPrefix(alarm.at("ComparisonOperator").text(), "Less")
			rings := below && value < limit || !below && value > limit
			if !measured && alarm.at("MetricName").text() == "LossHorizon" {
				continue // This metric is published only while a partition lags.
			}
			// Allow the disk alarm to fire, because the test machine's disk may really be nearly
			// full.
			if !measured || rings && !strings.Contains(id, "DiskFills") {
				return fmt.Errorf("%s would ring, or has no figure: %v", id, line.v)
			}
		}
		return nil
	})
	eventually(t, func() error {
		var metrics string
		for _, machines := range roles {
			for _, m := range machines {
				text, err := m.call("GET", "/metrics", "")
				must(t, err)
				metrics += text
			}
		}
		var missing []error
		for _, panel := range parseJSON(t, read(t, "deploy/grafana/alluvium.json")).at("panels").list() {
			for _, target := range panel.at("targets").list() {
				missing = append(missing, hasSeries(metrics, target.at("expr").text()))
			}
		}
		return errors.Join(missing...)
	})
}

var (
	selector = regexp.MustCompile(`(\w+)\{job=~"\$job",?(.*?)\}`)
	grouping = regexp.MustCompile(`by \((.*?)\)`)
)

// hasSeries looks for a series with the name and labels that a PromQL expression uses.
func hasSeries(metrics, expr string) error {
	m := selector.FindStringSubmatch(expr)
	if m == nil {
		return fmt.Errorf("%s selects no job", expr)
	}
	parts := []string{m[2]}
	if by := grouping.FindStringSubmatch(expr); by != nil {
		for label := range strings.SplitSeq(by[1], ", ") {
			if label != "instance" { // Prometheus adds this label when it scrapes
				parts = append(parts, label+`="`)
			}
		}
	}
	for _, line := range regexp.MustCompile(`(?m)^`+m[1]+`[{ ].*`).FindAllString(metrics, -1) {
		if !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) }) {
			return nil
		}
	}
	return fmt.Errorf("no role has a series for %s", expr)
}
