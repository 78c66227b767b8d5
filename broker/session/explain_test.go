package session_test

import (
	"encoding/json"
	"encoding/xml"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

// TestExplainIsMachineReadable checks the parts of EXPLAIN that other programs parse: the costs on the
// first line, which postgres_fdw reads, and the keys of the JSON format.
func TestExplainIsMachineReadable(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	const query = "SELECT product, count(*) FROM events WHERE product <> '<a&b>' GROUP BY product"
	first, _, _ := strings.Cut(mustAsk(t, s, "EXPLAIN "+query), "\n")
	if !regexp.MustCompile(`  \(cost=\d+\.\d\d\.\.\d+\.\d\d rows=\d+ width=\d+\)$`).MatchString(first) {
		t.Errorf("the first line is %q", first)
	}
	type node struct {
		Type  string  `json:"Node Type"`
		Rows  float64 `json:"Plan Rows"`
		Cost  float64 `json:"Total Cost"`
		Count float64 `json:"Actual Rows"`
		Plans []node
	}
	var plans []struct {
		Plan node
		Time *float64 `json:"Execution Time"`
	}
	if err := json.Unmarshal([]byte(mustAsk(t, s, "EXPLAIN (ANALYZE, FORMAT JSON) "+query)), &plans); err != nil {
		t.Fatal(err)
	}
	if p := plans[0].Plan; p.Type == "" || p.Rows == 0 || p.Cost == 0 || p.Count == 0 || len(p.Plans) != 1 || plans[0].Time == nil {
		t.Errorf("%+v", plans)
	}
	if yaml := mustAsk(t, s, "EXPLAIN (FORMAT YAML) "+query); !strings.HasPrefix(yaml, "- Plan: \n    Node Type: \"") {
		t.Errorf("YAML is\n%s", yaml)
	}
	d := xml.NewDecoder(strings.NewReader(mustAsk(t, s, "EXPLAIN (FORMAT XML) "+query)))
	for {
		if _, err := d.Token(); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func TestRowValuesAreHashJoinKeys(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	for _, query := range []string{
		"SELECT count(*) FROM pairs a FULL JOIN pairs b ON a = b",
		"SELECT count(*) FROM pairs a WHERE NOT EXISTS (SELECT FROM pairs b WHERE a = b)",
	} {
		plan := mustAsk(t, s, "EXPLAIN WITH pairs AS NOT MATERIALIZED (SELECT n, n / 2 FROM numbers) "+query)
		if hashed := strings.Contains(plan, "Hash") || strings.Contains(plan, "= key4"); !hashed { // each field gives two keys
			t.Errorf("%s has the plan\n%s", query, plan)
		}
	}
}
