package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi/taskapi"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// apiDocument is the OpenAPI document as a client reads it.
type apiDocument struct {
	Paths map[string]map[string]struct {
		Parameters []struct{ In, Name string }
		Responses  map[string]struct {
			Content map[string]struct{ Schema map[string]any }
		}
	}
	Components struct{ Schemas map[string]map[string]any }
}

// check validates the JSON value v, located at the path at, against an OpenAPI schema. It describes
// the first violation, or returns "".
func (d *apiDocument) check(at string, schema map[string]any, v any) string {
	if ref, ok := schema["$ref"].(string); ok {
		return d.check(at, d.Components.Schemas[strings.TrimPrefix(ref, "#/components/schemas/")], v)
	}
	if v == nil && (schema["nullable"] == true || len(schema) == 0) {
		return ""
	}
	if all, ok := schema["allOf"].([]any); ok {
		return d.check(at, all[0].(map[string]any), v)
	}
	if values, ok := schema["enum"].([]any); ok && !slices.Contains(values, v) {
		return fmt.Sprintf("%s: %v is none of %v", at, v, values)
	}
	kind := map[string]string{
		"string":                  "string",
		"bool":                    "boolean",
		"float64":                 "number",
		"map[string]interface {}": "object",
		"[]interface {}":          "array",
	}[fmt.Sprintf("%T", v)]
	if want, ok := schema["type"]; ok && want != kind && !(want == "integer" && kind == "number") {
		return fmt.Sprintf("%s: %v is no %v", at, v, want)
	}
	switch v := v.(type) {
	case []any:
		items, _ := schema["items"].(map[string]any)
		for i, part := range v {
			if s := d.check(fmt.Sprintf("%s[%d]", at, i), items, part); s != "" {
				return s
			}
		}
	case map[string]any:
		return d.checkObject(at, schema, v)
	}
	return ""
}

func (d *apiDocument) checkObject(at string, schema, v map[string]any) string {
	required, _ := schema["required"].([]any)
	for _, k := range required {
		if _, ok := v[k.(string)]; !ok {
			return fmt.Sprintf("%s: %v is missing", at, k)
		}
	}
	properties, _ := schema["properties"].(map[string]any)
	others, _ := schema["additionalProperties"].(map[string]any)
	for k, part := range v {
		s, ok := properties[k].(map[string]any)
		if !ok {
			s = others
		}
		if why := d.check(at+"."+k, s, part); why != "" {
			return why
		}
	}
	return ""
}

// wantParameters lists the GET operations that need parameters or have side effects.
var wantParameters = []string{"/sql", "/periodictask/run", "/tasks/scheduler/jobDetails",
	"/tenants/rebalanceStatus/{job}"} // needs the ID of a tenant rebalance job

// Every operation declares a response type, and read-only operations conform to it.
func TestResponsesMatchOpenAPI(t *testing.T) { testutil.VirtualTime(t, testResponsesMatchOpenAPI) }

func testResponsesMatchOpenAPI(t *testing.T) {
	n := startSingleNode(t, nil)
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_1", 1))
	register(t, n, &pb.Instance{Id: "Broker_1", Role: pb.Role_ROLE_BROKER, Host: "127.0.0.1", Port: 1})
	propose(t, n, tab.Id, 0, 1)
	seg := consuming(n, tab.Id, 0)
	if _, err := n.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: "Server_1",
		Segments:  []*pb.SegmentReport{{Name: seg.Name, State: "CONSUMING", Rows: 42}},
		Consumers: []*pb.ConsumerReport{{TableId: tab.Id, Segment: seg.Name, State: "CONSUMING", OffsetText: "7"}}}); err != nil {
		t.Fatal(err)
	}
	n.call(t, "POST", "/users", `{"username":"bob","password":"correct horse","role":"ADMIN"}`)
	login := func(r *http.Request) { r.SetBasicAuth("bob", "correct horse") }
	_, raw := n.call(t, "GET", "/openapi.json", "", login)
	doc := &apiDocument{}
	if err := json.Unmarshal([]byte(raw), doc); err != nil {
		t.Fatal(err)
	}
	task, err := tasks.Job("MergeRollupTask", tab, "", tasks.Plan{Subtasks: []tasks.Subtask{{Table: tab.Id, Replaces: []string{"x"}}}})
	if err == nil {
		task, err = n.jobs.Begin(t.Context(), task)
	}
	if err == nil {
		_, err = n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_SetTaskWatermark{
			SetTaskWatermark: &pb.TaskWatermark{TableId: tab.Id, Type: task.Kind, Value: `{"a":1}`},
		}})
	}
	if err != nil {
		t.Fatal(err)
	}
	values := strings.NewReplacer("{taskType}", task.Kind, "{taskName}", taskapi.PinotTaskName(task),
		"{job}", task.Id, "{table}", "events", "{schema}", "events", "{segment}", seg.Name, "{instance}", "Server_1",
		"{tenant}", "DefaultTenant", "{user}", "bob", "{version}", "1", "{logger}", "root")
	asked := 0
	for path, methods := range doc.Paths {
		for method, op := range methods {
			if _, redirects := op.Responses["302"]; redirects {
				continue
			}
			content := op.Responses["200"].Content
			if len(content) == 0 {
				t.Errorf("%s %s declares no response type: set Route.Out", method, path)
			}
			at := values.Replace(path)
			_, file := content["application/octet-stream"]
			_, lines := content["application/x-ndjson"]
			if method != "get" || strings.Contains(at, "{") || file || lines || slices.Contains(wantParameters, path) {
				continue
			}
			status, body := n.call(t, "GET", at, "", login)
			if status == http.StatusServiceUnavailable {
				continue // the leader has no data for this route yet, so there is no response to validate
			}
			if status != 200 {
				t.Errorf("GET %s: %d %s", at, status, body)
				continue
			}
			asked++
			var v any = body
			if _, plain := content["text/plain"]; !plain {
				if err := json.Unmarshal([]byte(body), &v); err != nil {
					t.Errorf("GET %s: %v in %s", at, err, body)
					continue
				}
				if why := doc.check(at, content["application/json"].Schema, v); why != "" {
					t.Errorf("%s\nin %s", why, body)
				}
			}
		}
	}
	if asked < 40 {
		t.Errorf("only %d operations were called", asked)
	}
}
