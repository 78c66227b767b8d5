package storedexpr

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// CheckRollup returns an error if a rollup of t could violate a CHECK constraint or the expression of a generated
// column. A rollup evaluates neither. It changes the metrics, and also the time column if rounds is true.
func CheckRollup(t *schema.Table, rounds bool) error {
	s := t.Schema
	changes := func(i int) bool {
		return s.Fields[i].Role == schema.Metric || rounds && s.Fields[i].Name == t.Config.TimeColumn
	}
	changedInput := func(expression string) string {
		inputs := ReferencedFields(s, expression)
		if at := slices.IndexFunc(inputs, changes); at >= 0 {
			return s.Fields[inputs[at]].Name
		}
		return ""
	}
	for i := range s.Fields {
		f := &s.Fields[i]
		if f.Identity != schema.GeneratedStored {
			continue
		}
		if changes(i) {
			return fmt.Errorf("a rollup cannot aggregate or round generated column %q", f.Name)
		}
		if input := changedInput(f.Computed); input != "" {
			return fmt.Errorf("a rollup cannot aggregate or round column %q, because generated column %q depends on it", input, f.Name)
		}
	}
	for _, k := range s.Checks {
		if input := changedInput(k.Expression); input != "" {
			return fmt.Errorf("a rollup cannot aggregate or round column %q, because check constraint %q depends on it", input, k.Name)
		}
	}
	return nil
}

// CheckConfiguredRollups applies CheckRollup to the rollups that the config of t asks for.
func CheckConfiguredRollups(t *schema.Table) error {
	if rollsUp, rounds := t.Config.Rollups(); rollsUp {
		return CheckRollup(t, rounds)
	}
	return nil
}
