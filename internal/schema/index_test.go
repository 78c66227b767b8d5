package schema

import (
	"strings"
	"testing"
)

func TestCheckRange(t *testing.T) {
	f := func(typ Type, raw bool, want string) {
		t.Helper()
		err := CheckRange(typ, raw)
		if want == "" && err == nil {
			return
		}
		if want == "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: error %v, want %q", typ, err, want)
		}
	}
	f(Int64, true, "")
	f(Float32, true, "")
	f(Timestamp, true, "")
	f(Text, false, "")
	f(Numeric, false, "")
	f(Text, true, "requires a dictionary")
	f(Numeric, true, "requires a dictionary")
	f(JSON, false, "storage order differs")
	f(Bool, false, "use an inverted index")
	f(Int32.AsList(), false, "multi-value")
}
