package transform

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestJSONColumnsKeepTheirText(t *testing.T) {
	const value, compact = `{"b": 1,  "a": [ 2 ]}`, `{"b":1,"a":[2]}`
	for _, c := range []struct{ columns, ingestion, record, want string }{
		{"j:JSON s:STRING", "", `{"j": @ , "s": @}`, "@|" + compact},
		{"j:JSON", filter("n = 1"), `{"j": @, "n": 2}`, "@"},
		{"j:JSON s:STRING", transforms("j", "x", "s", "jsonPathString(y, '$.a')"), `{"x": @, "y": @}`, "@|[2]"},
		{"j:JSON", `"complexTypeConfig":{"fieldsToUnnest":["j"]}`, `{"j": [ @ ]}`, "@"},
	} {
		tab, record := table(t, c.columns, c.ingestion), strings.ReplaceAll(c.record, "@", value)
		want := strings.ReplaceAll(c.want, "@", value)
		expect(t, tab, record, want)
		if got, err := loadText(t, tab, "a.json", record); err != nil || got != want {
			t.Errorf("a file with %s: got %s, %v", record, got, err)
		}
	}
	if got, err := loadText(t, table(t, "j:JSON", ""), "a.csv", "j\n\" [ 1 ] \"\n"); err != nil || got != " [ 1 ] " {
		t.Errorf("CSV: got %q, %v", got, err)
	}
}

// loadText returns the rows of a small file.
func loadText(t *testing.T, tab *schema.Table, name, text string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	inputs, err := file.Find(t.Context(), []string{path}, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := OpenFile(t.Context(), inputs[0], tab, file.Options{})
	if err != nil {
		return "", err
	}
	defer r.Close()
	b, err := r.Next(t.Context())
	if err != nil {
		return "", err
	}
	return strings.Join(show(t, b), "; "), nil
}
