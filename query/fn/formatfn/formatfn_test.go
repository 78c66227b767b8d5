package formatfn

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// FuzzTemplate formats and parses times with arbitrary templates.
func FuzzTemplate(f *testing.F) {
	f.Add("YYYY-MM-DD HH24:MI:SS.US", "2024-01-02 03:04:05.6", int64(1))
	f.Add("FMDay, DDth Month BC", "x", int64(-1))
	f.Fuzz(func(t *testing.T, template, text string, ts int64) {
		_, _, _ = readTemplate(text, template) // must not panic
		if ts > pgtime.MinTimestamp && ts < pgtime.MaxTimestamp {
			if _, err := fntest.Call(t, Register, "to_char", column.IntValue(schema.TimestampTZ, ts), column.TextValue(template)); err != nil {
				t.Fatal(err)
			}
		}
		if nf, err := parseNumFormat(template); err == nil {
			nf.print(schema.KindDecimal, "12.5", ts < 0)
		}
	})
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		to_char(timestamp,text) 2024-01-02 15:04; FMDay FMDDth Mon YYYY HH12:MI AM => Tuesday 2nd Jan 2024 03:04 PM
		to_char(timestamp,text) 2021-01-01; IYYY-IW-ID DDD Q => 2020-53-5 001 1
		to_char(numeric,text) -1234.5; FM9,999.00 => -1,234.50
		to_char(int4,text) -485; 999PR => <485>
		to_char(int4,text) 1; FM9"0" => 10
		to_char(int4,text) 5; FM9"L" => 5L
		to_char(int4,text) 485; FMRN => CDLXXXV
		to_number(text,text) 12,454.8-; 99G999D9S => -12454.8
		to_date(text,text) Tuesday 05 Dec 2000; Day DD Mon YYYY => 2000-12-05
		to_date(text,text) 20230229; YYYYMMDD => ERROR 22008
		to_timestamp(text,text) 2024-01-02 03 PM +02; YYYY-MM-DD HH AM TZH => 2024-01-02 13:00:00+00
	`)
}

// TestFormatBatch checks for every template field that the result cache of timeFormatter gives the
// same text as formatting each row separately.
func TestFormatBatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, typ := range []schema.Type{schema.Timestamp, schema.TimestampTZ} {
		f := fntest.Find(t, Register, "to_char", typ, schema.Text)
		for _, field := range tplFields {
			times := fntest.ClusteredTimes(r, typ, 1000)
			fntest.CheckBatch(t, &fn.Context{Zone: "Australia/Lord_Howe"}, f, times, column.NewConst(column.TextValue("YY "+field), times.N))
		}
		fntest.CheckBatch(t, &fn.Context{}, f, fntest.Ints(typ, 1, 1, 1), fntest.Texts("YY", "", "MM"))
	}
}
