package subcolumn

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// Whenever a cast is replaced by the timestamptz sub-column, that column must have the cast's result.
func TestTimesAgreeWithCasts(t *testing.T) {
	var texts []string
	for _, date := range []string{"2026-12-03", "1969-12-31", "0001-01-01", "9999-12-31", "0000-01-01", "2026-02-30"} {
		for _, clock := range []string{"", "T10:00", "T10:00:00", " 23:59:59.9999995", "t10:00:00", "T24:00:00", "T23:59:60", "T00:00:00.0000005", "T10:00:00,5"} {
			for _, zone := range []string{"", "Z", "z", " UTC", "+00", "-00:00", "+02", "-0530", "+15:59", "+16:00", " +02:00"} {
				texts = append(texts, date+clock+zone)
			}
		}
	}
	replaced := 0
	for _, text := range texts {
		docs := column.New(schema.JSONB, 0)
		docs.AppendString(fmt.Sprintf(`{"at": %q}`, text))
		dir, subs := shred.Split(docs, nil, shred.Selection{Forced: [][]string{{"at"}}}, segment.FirstSubColumnID, func() {})
		found := dir.Paths[1]
		if found.Times == 0 {
			continue
		}
		micros := subs[found.Times-segment.FirstSubColumnID].Values.Int64s[0]
		for _, zone := range []string{"UTC", "Asia/Tokyo"} {
			r := rewriter{Planner: &Planner{UTC: zone == "UTC"}, meta: &segment.Metadata{Columns: []segment.ColumnMeta{{ID: found.Times}}}}
			for to, got := range map[schema.Type]int64{schema.TimestampTZ: micros, schema.Timestamp: micros, schema.Date: int64(pgtime.TimestampToDate(micros))} {
				if r.times(&path{times: found.Times, zones: found.Zones}, stringType, to) == nil {
					continue
				}
				replaced++
				if want, err := textio.ParseText(&fn.Context{Zone: zone}, []byte(text), to); err != nil || want.I != got {
					t.Errorf("%q as %v in %v: the sub-column has %d, but the cast gives %d, %v", text, to, zone, got, want.I, err)
				}
			}
		}
	}
	if replaced < 200 {
		t.Errorf("only %d casts were replaced", replaced)
	}
}
