package httpapi

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// TestResponseMatchesEncodingJSON fails if appendTo omits a field.
func TestResponseMatchesEncodingJSON(t *testing.T) {
	f := func(r *response) {
		t.Helper()
		want, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if got := "{" + string(r.appendTo(nil)); got != string(want) {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
	f(newResponse(""))
	full, id := newResponse("7-1"), `a "client"`
	v := reflect.ValueOf(full).Elem()
	for i := range v.NumField() {
		switch x := v.Field(i); {
		case !x.CanSet():
		case x.CanInt():
			x.SetInt(int64(100 + i))
		case x.Kind() == reflect.Bool:
			x.SetBool(true)
		case x.Kind() == reflect.String:
			x.SetString("näme\t" + string(rune('a'+i)))
		}
	}
	full.Snapshot, full.ClientRequestID, full.Warnings = "AQ", &id, []string{"one", "two"}
	full.Exceptions = []exception{{150, "first"}, {190, "se\\cond"}}
	f(full)
	d := dataSchema{[]string{"a", `b"`}, []string{"INT", "STRING"}}
	if want, err := json.Marshal(d); err != nil || string(d.appendTo(nil)) != string(want) {
		t.Errorf("%s, want %s (%v)", d.appendTo(nil), want, err)
	}
}

func TestLongStringIsEscapedInParts(t *testing.T) {
	for shift := range 12 {
		s := strings.Repeat("a", shift) + strings.Repeat("\x01é\U0001F600\"\xff\x80\n", 5000)
		want, _ := json.Marshal(s)
		if got := appendString([]byte("["), s); string(got) != "["+string(want) {
			t.Errorf("shift %d: got %d bytes, want %d", shift, len(got)-1, len(want))
		}
	}
}
