package schema

import (
	"errors"
	"fmt"
	"slices"
)

// ranges checks the columns of range indexes.
func (v *validator) ranges(ix *IndexingConfig) {
	const path = "tableIndexConfig.rangeIndexColumns"
	v.columns(path, ix.Range)
	for _, n := range ix.Range {
		if i := v.schema.Index(n); i >= 0 {
			if err := CheckRange(v.schema.Fields[i].Type, slices.Contains(ix.NoDictionary, n)); err != nil {
				v.fail("%s: %q: %w", path, n, err)
			}
		}
	}
}

// CheckRange returns an error if t does not support a range index. raw means no dictionary.
func CheckRange(t Type, raw bool) error {
	switch t.Kind() {
	case KindInt32, KindInt64, KindFloat32, KindFloat64:
		return nil
	case KindList:
		return errors.New("a range index on a multi-value column is not supported")
	case KindBool:
		return errors.New("a range index on BOOLEAN is not supported; use an inverted index")
	}
	switch {
	case t.ID == TypeJSON || t.ID == TypeJSONB || t.ID == TypeInterval || t.ID == TypeChar:
		return fmt.Errorf("a range index on %s is not supported, because its storage order differs from its sort order", dataTypeName(t))
	case raw:
		return fmt.Errorf("a range index on %s requires a dictionary, but the column is in noDictionaryColumns", dataTypeName(t))
	}
	return nil
}
