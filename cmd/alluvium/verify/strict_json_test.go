package verify

import (
	"strings"
	"testing"
)

func TestAmbiguousReceipt(t *testing.T) {
	for text, want := range map[string]string{
		`{"result": {"rows": [["999"]]}, "Result": null}`:  "duplicate field",
		`{"result": {"rows": [["999"]], "rows": [["1"]]}}`: "duplicate field",
		`{"payload": "forged", "PAYLOAD": "signed"}`:       "duplicate field",
		`{"results": {"rows": [["999"]]}}`:                 "unknown field",
		`{} {"result": {"rows": [["999"]]}}`:               "unexpected text",
	} {
		if _, err := Run(t.Context(), Options{Receipt: []byte(text)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
