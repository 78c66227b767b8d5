package filter

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestLongConditionsAreAbbreviated(t *testing.T) {
	got := describe(&plan.Const{Value: column.TextValue(strings.Repeat("é", 10_000))}, false)
	if len(got) > 2000 || !utf8.ValidString(got) {
		t.Errorf("got %d bytes", len(got))
	}
}
