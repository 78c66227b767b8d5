package storedexpr

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// ComputedOnRead reports whether later commits can invalidate the stored value of a field, so that
// scans must compute it. That applies to ROW START, ROW END, and generated columns that depend on a
// period, which a correction can shorten. t may be nil.
func ComputedOnRead(t *schema.Temporal, f *schema.Field) bool {
	if t == nil || f.Identity != schema.GeneratedStored || t.InKey(f.Name) || f.Name == t.ValidFrom || f.Name == t.ValidTo {
		return false
	}
	return t.IsSystemTime(f.Name) || t.ValidTo != "" && (ReferencesColumn(t.ValidFrom, f.Computed) || ReferencesColumn(t.ValidTo, f.Computed))
}

// WithoutComputedOnRead returns a copy of a temporal table's definition without the columns that
// are computed at read time, such as ROW START. Those columns describe when a row version applies,
// not its data, so comparisons between row versions ignore them.
func WithoutComputedOnRead(t *schema.Table) *schema.Table {
	out, s := *t, *t.Schema
	out.Schema, s.Fields = &s, slices.DeleteFunc(slices.Clone(s.Fields), func(f schema.Field) bool { return ComputedOnRead(t.Temporal(), &f) })
	return &out
}
