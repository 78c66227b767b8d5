package transform

import (
	"fmt"
	"strings"
	"testing"
)

func TestPreview(t *testing.T) {
	tab := table(t, "id:INT twice:LONG at:TIMESTAMP arrived:TIMESTAMP note:STRING=none",
		transforms("twice", "id * 2", "arrived", metaTimestamp)+`,"filterConfig":{"filterFunction":"id < 0"}`)
	check := func(record, wantRows string, wantRejected bool) {
		t.Helper()
		rows, rejection, err := Preview(tab, []byte(record))
		if got := fmt.Sprint(rows); err != nil || got != wantRows || (rejection != "") != wantRejected {
			t.Errorf("%s: got rows %s, rejection %q, error %v; want rows %s", record, got, rejection, err, wantRows)
		}
	}
	tab.Config.Stream.Metadata = false
	check(`{"id":2,"at":"2026-01-01T10:00:00+02:00"}`, "[map[at:2026-01-01 08:00:00 id:2 twice:4]]", false)
	check(`{"id":2,"at":"31/01/2026 10:05"}`, "[]", true)
	check(`{"id":"n/a"}`, "[]", true)
	check(`{"id":-1}`, "[]", false)

	tab.Config.Stream.Metadata = true
	if _, _, err := Preview(tab, []byte(`{"id":2}`)); err == nil {
		t.Error("a record was previewed although its headers are unknown")
	}
}

func TestPreviewLimits(t *testing.T) {
	tab := table(t, "id:INT l:INT", `"complexTypeConfig":{"fieldsToUnnest":["l"]}`)
	tab.Config.Stream.Metadata = false
	withElements := func(n int) []byte { return []byte(`{"id":1,"l":[` + strings.Repeat("1,", n-1) + `1]}`) }
	if rows, _, err := Preview(tab, withElements(maxPreviewRows)); err != nil || len(rows) != maxPreviewRows {
		t.Errorf("got %d rows and error %v, want %d rows", len(rows), err, maxPreviewRows)
	}
	if _, _, err := Preview(tab, withElements(maxPreviewRows+1)); err == nil {
		t.Error("a record with too many rows was previewed")
	}
	if _, _, err := Preview(tab, []byte(`{"id":1,"other":"`+strings.Repeat("x", maxPreviewBytes)+`"}`)); err == nil {
		t.Error("an oversized record was previewed")
	}
}
