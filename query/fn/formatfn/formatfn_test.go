package formatfn

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// FuzzTemplate prints and reads times by any template.
func FuzzTemplate(f *testing.F) {
	f.Add("YYYY-MM-DD HH24:MI:SS.US", "2024-01-02 03:04:05.6", int64(1))
	f.Add("FMDay, DDth Month BC", "x", int64(-1))
	f.Fuzz(func(t *testing.T, template, text string, ts int64) {
		_, _, _ = readTemplate(text, template) // must not panic
		out := column.New(schema.Text, 1)
		c := fn.Call{Ctx: &fn.Context{}, Out: out}
		if ts > pgtime.MinTimestamp && ts < pgtime.MaxTimestamp {
			if err := putFormattedTime(&c, ts, template, time.UTC, true); err != nil {
				t.Fatal(err)
			}
		}
		if nf, err := parseNumFormat(template); err == nil {
			nf.print("12.5", ts < 0)
		}
	})
}
