package transform

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestWholeRecordColumnRejectsCSV(t *testing.T) {
	tab := table(t, "id:INT doc:JSON", "")
	tab.Schema.Fields[1].Path, tab.Config.Stream.Decoder = schema.WholeRecordPath, "csv"
	if err := Check(tab); err == nil || !strings.Contains(err.Error(), "CSV cannot provide") {
		t.Errorf("got %v", err)
	}
}
