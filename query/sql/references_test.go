package sql

import "testing"

// A table's name without its type suffix refers to the whole row.
func TestColumnUseOfWholeRow(t *testing.T) {
	for text, want := range map[string]bool{
		`SELECT t FROM t_offline`:                     true,
		`SELECT t FROM "t_REALTIME"`:                  true,
		`SELECT t FROM t_other`:                       false,
		`SELECT t_realtime FROM "t_realtime_OFFLINE"`: true,
		`SELECT t FROM "t_realtime_OFFLINE"`:          false,
	} {
		parsed, err := Parse(text, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := parsed[0].ColumnUse().All; got != want {
			t.Errorf("%s: All is %t, want %t", text, got, want)
		}
	}
}
