package catalog

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// timezoneNameRows returns the rows of the function that has the view's name.
func timezoneNameRows(_ *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	return builtins.Overloads(d.Name)[0].EvalSet(ctx, nil)
}

func timezoneAbbrevRows(_ *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "abbrev", "utc_offset", "is_dst")
	for _, name := range slices.Sorted(maps.Keys(pgtime.Abbreviations)) {
		offset := column.Interval{Micros: int64(pgtime.Abbreviations[name]) * pgtime.MicrosPerSecond}
		r.Add(name, offset, slices.Contains(pgtime.DaylightAbbreviations, name))
	}
	return r.Done(nil), nil
}
