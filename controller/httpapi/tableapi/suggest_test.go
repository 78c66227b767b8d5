package tableapi_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
)

func TestJoinStreamSampleSkipsMalformedRecords(t *testing.T) {
	malformed := [][]byte{[]byte(`{"id":oops}`), []byte(`{"id":`), []byte("7"), nil}
	contents, notes, err := tableapi.JoinStreamSample(append(malformed, []byte(`{"id":1}`)))
	if err != nil || string(contents) != `{"id":1}` || len(notes) != 1 || !strings.Contains(notes[0], "4 of the 5") {
		t.Errorf("got %q, notes %q, error %v", contents, notes, err)
	}
	if _, _, err := tableapi.JoinStreamSample(malformed); err == nil {
		t.Error("a sample without a JSON object was accepted")
	}
}
