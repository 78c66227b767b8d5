package httpapi

import (
	"encoding/json"
	"reflect"
	"testing"
)

// FuzzReadPlain checks that parseRequestFast agrees with encoding/json.
func FuzzReadPlain(f *testing.F) {
	for _, s := range []string{
		`{"sql":"SELECT 1"}`, ` { "sql" : "SELECT 1" , "queryOptions" : "a=b;c=d" } `, `{"sql":"a","sql":"b"}`, `{"queryOptions":"","sql":""}`,
		`{"sql":"a"} x`, `{"sql":"a",}`, `{"sql":"a"`, `{"sql":"a\nb"}`, `{"SQL":"a"}`, `{"sql":"ä"}`,
		`{"sql":1}`, `{}`, `{"sql"`, `{"sql":"a","trace":true}`, ``,
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		var got, want request
		if !parseRequestFast([]byte(body), &got) {
			return
		}
		if err := json.Unmarshal([]byte(body), &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, want %+v (%v)", body, got, want, err)
		}
	})
}

func TestParseRequestFast(t *testing.T) {
	f := func(body string, want bool) {
		t.Helper()
		var r request
		if got := parseRequestFast([]byte(body), &r); got != want {
			t.Errorf("%s: %t", body, got)
		}
	}
	f(` { "sql" : "SELECT 1" , "queryOptions" : "a=b;c=d" } `, true)
	f(`{"sql":"SELECT 1","trace":"false"}`, false)
	f(`{"sql":"SELECT \"a\""}`, false)
}
