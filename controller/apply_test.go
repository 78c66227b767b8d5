package controller

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// apply sends documents to the apply endpoint, using each document's position as its file name.
func (n *testNode) apply(t *testing.T, query string, status int, docs ...string) rest.ApplyResult {
	t.Helper()
	req := tableapi.ApplyRequest{}
	for i, d := range docs {
		req.Documents = append(req.Documents, rest.ApplyDocument{Source: string(rune('a'+i)) + ".json", Document: json.RawMessage(d)})
	}
	body, err := json.Marshal(req)
	if err != nil {
		t.Fatal(err)
	}
	got, answer := n.call(t, "POST", "/v1/apply?"+query, string(body))
	if got != status {
		t.Fatalf("apply %s: %d, want %d: %s", query, got, status, answer)
	}
	out := rest.ApplyResult{Objects: []rest.AppliedObject{{Note: answer}}}
	if status == 200 {
		out = rest.ApplyResult{}
		if err := json.Unmarshal([]byte(answer), &out); err != nil {
			t.Fatal(err)
		}
	}
	return out
}

// actionsOf formats the result of an apply request as a list of "action name" pairs.
func actionsOf(r rest.ApplyResult) string {
	var out []string
	for _, t := range r.Objects {
		out = append(out, t.Action+" "+t.Name)
	}
	return strings.Join(out, ", ")
}

func TestApply(t *testing.T) { testutil.VirtualTime(t, testApply) }

func testApply(t *testing.T) {
	n := startSingleNode(t, nil)
	const settings = `{"clusterConfigs":{"alluvium.reassign.grace":"1m"}}`
	const other = `{"schemaName":"other","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`
	f := func(query string, changed bool, want string, docs ...string) rest.ApplyResult {
		t.Helper()
		res := n.apply(t, query, 200, docs...)
		if res.Changed != changed || actionsOf(res) != want {
			t.Errorf("apply %s: %v, %s; want %v, %s", query, res.Changed, actionsOf(res), changed, want)
		}
		return res
	}
	all := []string{testTable, testSchema, settings, other}
	f("dryRun=true", true, "create events_REALTIME, create other, create alluvium.reassign.grace", all...)
	if st := n.State(); st.NumTables() != 0 || st.Setting("alluvium.reassign.grace") != "" {
		t.Fatal("a dry run changed something")
	}
	f("", true, "create events_REALTIME, create other, create alluvium.reassign.grace", all...)
	index := n.State().Index
	f("", false, "none events_REALTIME, none other, none alluvium.reassign.grace", all...)
	if n.State().Index != index {
		t.Error("reapplying the same documents wrote to the log")
	}

	// One invalid document fails the whole request, and all errors are reported.
	res := n.apply(t, "", 400, strings.Replace(testTable, `"ts"`, `"tss"`, 1), strings.Replace(settings, "1m", "soon", 1), `{"x":1}`, other, other)
	for _, want := range []string{
		"a.json: table config",
		"b.json: alluvium.reassign.grace",
		"c.json: unrecognized document type",
		"e.json: duplicate definition: other is also defined in d.json",
	} {
		if !strings.Contains(res.Objects[0].Note, want) {
			t.Errorf("%s does not contain %q", res.Objects[0].Note, want)
		}
	}

	wide := strings.Replace(testSchema, `"INT"`, `"LONG"`, 1)
	res = f("", true, "change events", wide)
	if len(res.Objects[0].Differences) != 1 || res.Objects[0].Differences[0].String() != `~ schema.metricFieldSpecs[price].dataType: "INT" -> "LONG"` {
		t.Errorf("differences %v", res.Objects[0].Differences)
	}

	// Two tenants get different untagged servers.
	const tenant = `{"tenantName":"NAME","tenantRole":"SERVER","numberOfInstances":1}`
	for _, id := range []string{"Server_1", "Server_2"} {
		register(t, n, serverInstance(id, 1))
		if status, body := n.call(t, "PUT", "/instances/"+id+"/updateTags?tags=", ""); status != 200 {
			t.Fatalf("untagging: %d %s", status, body)
		}
	}
	gold, tin := strings.Replace(tenant, "NAME", "gold", 1), strings.Replace(tenant, "NAME", "tin", 1)
	f("", true, "change server gold, change server tin", gold, tin)
	f("", false, "none server gold, none server tin", gold, tin)
	if a, b := n.State().Instance("Server_1").Tags, n.State().Instance("Server_2").Tags; len(a) != 2 || len(b) != 2 || a[0] == b[0] {
		t.Errorf("tags %v and %v", a, b)
	}

	// Only the object kinds that appear in the documents are pruned.
	f("prune=true", false, "none alluvium.reassign.grace", settings)
	f("prune=true&dryRun=true", true, "create x_REALTIME, delete events_REALTIME, delete events, delete other",
		strings.ReplaceAll(testTable, `"tableName":"events"`, `"tableName":"x"`), strings.Replace(testSchema, `"events"`, `"x"`, 1))
	f("prune=true", true, "none events_REALTIME, delete other", testTable, wide)
	if n.State().Schema("other") != nil || n.State().NumTables() != 1 {
		t.Error("pruning deleted something else")
	}
}
