package admincmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
)

// TestRollout steps each StatefulSet through states that could be mistaken for a finished rollout,
// and checks that the command keeps waiting.
func TestRollout(t *testing.T) {
	states := []string{
		`"observedGeneration":1,"updatedReplicas":2,"availableReplicas":2,"currentRevision":"a","updateRevision":"a"`,
		`"observedGeneration":2,"updatedReplicas":1,"availableReplicas":2,"currentRevision":"a","updateRevision":"a"`, // a rollback is in progress
		`"observedGeneration":2,"updatedReplicas":2,"availableReplicas":2,"currentRevision":"a","updateRevision":"b"`,
		`"observedGeneration":2,"updatedReplicas":2,"availableReplicas":1,"currentRevision":"b","updateRevision":"b"`,
		`"observedGeneration":2,"updatedReplicas":2,"availableReplicas":2,"currentRevision":"b","updateRevision":"b"`,
	}
	f := func(names, want, wantErr string) {
		t.Helper()
		var patches []string
		looks := map[string]int{}
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			name := path.Base(r.URL.Path)
			var patch statefulSet
			switch {
			case name == "missing":
				http.NotFound(w, r)
				return
			case r.Method == "PATCH":
				json.NewDecoder(r.Body).Decode(&patch)
				patches = append(patches, fmt.Sprintf("%s=%d@%d", name, patch.Spec.UpdateStrategy.RollingUpdate.Partition, looks[name]))
			case name == "held":
				patch.Spec.UpdateStrategy.RollingUpdate.Partition = blockingPartition
			default:
				looks[name]++
			}
			fmt.Fprintf(w, `{"metadata":{"generation":2},"spec":{"replicas":2,"updateStrategy":{"rollingUpdate":{"partition":%d}}},"status":{%s}}`,
				patch.Spec.UpdateStrategy.RollingUpdate.Partition, states[looks[name]])
		}))
		cmd := NewRollout()
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append(strings.Fields(names), "--kubernetes-api", api.URL, "--period", "1ms"))
		err := cmd.ExecuteContext(t.Context())
		api.Close()
		if got := strings.Join(patches, " "); got != want || !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Errorf("%s: %s, %v; want %s, %s", names, got, err, want, wantErr)
		}
	}
	f("a b", "a=0@0 a=10000@4 b=0@0 b=10000@4", "<nil>")
	f("missing b", "", "could not roll out StatefulSet missing: HTTP status 404")
	f("held b", "held=0@0", "another upgrade")
}
