package jsontext

import (
	"encoding/json"
	"testing"
)

func TestExplain(t *testing.T) {
	var doc struct {
		Name  string          `json:"name"`
		N     *int            `json:"n"`
		On    bool            `json:"on"`
		List  []string        `json:"list"`
		Inner struct{ A int } `json:"inner"`
	}
	f := func(text, want string) {
		t.Helper()
		err := json.Unmarshal([]byte(text), &doc)
		if err == nil {
			t.Fatalf("%s is taken", text)
		}
		if got := Explain(err); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
	f(`{"name":5}`, "name must be a string, not number")
	f(`{"n":"x"}`, "n must be an integer, not string")
	f(`{"n":1.5}`, "n must be an integer, not number 1.5")
	f(`{"on":"x"}`, "on must be true or false, not string")
	f(`{"list":{}}`, "list must be an array, not object")
	f(`{"inner":[]}`, "inner must be an object, not array")
	f(`[]`, "the value must be an object, not array")
	f(`{"a":}`, "invalid JSON at byte 6: invalid character '}' looking for beginning of value")
	f(`{"a"`, "invalid JSON at byte 4: unexpected end of JSON input")
}
