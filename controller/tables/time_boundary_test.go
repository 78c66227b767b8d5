package tables

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestBoundaryRule(t *testing.T) {
	def := func(hourly bool) *schema.Table {
		return &schema.Table{
			Schema: &schema.Schema{Fields: []schema.Field{{
				Name:   "at",
				Type:   schema.Int64,
				Format: schema.TimeFormat{Kind: schema.FormatEpoch, Unit: schema.UnitHours, Size: 1},
			}}},
			Config: &schema.TableConfig{TimeColumn: "at", Hourly: hourly},
		}
	}
	row := func(at int64) rowTime { return rowTime{at: at, known: true} }
	none, unknown := rowTime{none: true, known: true}, rowTime{}
	f := func(what string, hourly bool, newest, oldest rowTime, set bool, want int64, wantOK bool) {
		t.Helper()
		if got, ok := boundaryOf(def(hourly), boundaryInputs{newest: newest, oldest: oldest, set: set}); ok != wantOK || ok && got != want {
			t.Errorf("%s: %d %v, want %d %v", what, got, ok, want, wantOK)
		}
	}
	f("a day before", false, row(100), row(10), false, 76, true)
	f("an hour before", true, row(100), row(10), false, 99, true)
	f("no files", false, none, row(10), true, 0, false)
	f("no stream yet", false, row(100), none, false, 100, true)
	f("the stream begins later", false, row(100), row(90), false, 89, true)
	f("the stream begins behind the files", false, row(100), row(200), false, 100, true)
	f("nobody tells", false, row(100), unknown, false, 100, true)
	f("nobody tells any more", false, row(100), unknown, true, 0, false)
	f("at the beginning of time", false, row(100), row(math.MinInt64), false, 76, true)
	for moved, want := range map[int64]int64{110: 100, 90: 90} {
		if got, _ := boundaryOf(def(false), boundaryInputs{newest: row(100), oldest: row(10), exact: true, moved: moved}); got != want {
			t.Errorf("with the task watermark at %d: boundary %d, want %d", moved, got, want)
		}
	}
}
