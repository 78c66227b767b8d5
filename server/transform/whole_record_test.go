package transform

import (
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestWholeRecordColumnRejectsCSV(t *testing.T) {
	tab := table(t, "id:INT doc:JSON", "")
	tab.Schema.Fields[1].Path, tab.Config.Stream.Decoder = schema.WholeRecordPath, "csv"
	if err := Check(t.Context(), tab); err == nil || !strings.Contains(err.Error(), "cannot load CSV") {
		t.Errorf("got %v", err)
	}
	if got, err := loadText(t, tab, "a.csv", "id\n1\n"); !errors.Is(err, file.ErrMismatch) {
		t.Errorf("a CSV file: got %q, %v", got, err)
	}
}
