package adhoc

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/bench/data"
)

func TestTemplatesVaryAndAreReproducible(t *testing.T) {
	for _, f := range families(0.01) {
		templates := f.Templates()
		for i := range 300 {
			templates = append(templates, f.RandomTemplate(1, i))
		}
		if q := f.RandomTemplate(1, 0); !slices.Contains(templates, q) || q == f.RandomTemplate(2, 0) {
			t.Errorf("%s is not determined by the seed", q.Name)
		}
		for _, template := range templates {
			got := template.Instances(1, 4)
			if len(got) < 2 || !slices.Equal(got, template.Instances(1, 4)) || strings.ContainsAny(got[0], "{}#") {
				t.Errorf("%s: %q", template.Name, got)
			}
		}
	}
}

func TestNamedPlaceholderRepeats(t *testing.T) {
	got := template{SQL: "{x=day 0..9},{1..9},{x}"}.Instances(1, 1)[0]
	if parts := strings.Split(got, ","); parts[0] != parts[2] || !strings.HasPrefix(got, "TIMESTAMP '2025-03-") {
		t.Error(got)
	}
}

func TestTablesGenerate(t *testing.T) {
	for _, f := range families(0.01) {
		for _, table := range f.Tables() {
			if err := data.WriteParquet(io.Discard, table.Schema, table.New(table.Rows), table.Rows); err != nil {
				t.Errorf("%s: %v", table.Schema.Name, err)
			}
		}
	}
}
