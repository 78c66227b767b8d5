package catalog

import (
	"slices"
	"testing"
)

func TestExpressionsAreParsedOncePerSchema(t *testing.T) {
	src := newFakeSource()
	c := New(src)
	references := func() *expressionReferences {
		e := c.snapshot().exact["WebLog"]
		return e.referencesOf(e.table.Schema.Checks[0].Expression)
	}
	first := references()
	src.version++
	if references() != first {
		t.Error("a change of another object made the catalog parse the constraint again")
	}

	// The same text now refers to another attribute number.
	altered := *src.tables[1]
	altered.Schema = altered.Schema.Clone()
	slices.Reverse(altered.Schema.Fields)
	src.tables[1] = &altered
	src.version++
	if got := mustQuery(t, c, "select conkey::text from pg_constraint where conname = 'known'"); !slices.Equal(got, []string{"{3}"}) {
		t.Errorf("conkey is %q, want {3}", got)
	}
}
