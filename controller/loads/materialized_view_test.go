package loads

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCopyRows(t *testing.T) {
	const head = `{"requestId":"1","dataSchema":{"columnNames":["n"],"columnDataTypes":["LONG"]}}` + "\n"
	f := func(answer, want string) {
		t.Helper()
		var out strings.Builder
		err := copyRows(&out, strings.NewReader(answer), &schema.Schema{Fields: []schema.Field{{Name: "n"}}})
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && out.String() != want {
			t.Errorf("%s: %q, %v", answer, out.String(), err)
		}
	}
	f(head+"[9007199254740993]\n[null]\n"+`{"exceptions":[]}`, `{"n":9007199254740993}`+"\n"+`{"n":null}`+"\n")
	f(head+"[1]\n", "response was interrupted")
	f(head+"[1]\n"+`{"exceptions":[{"message":"a server is gone"}]}`, "a server is gone")
	f(head+"[1]\n"+`{"partialResult":true}`, "is incomplete")
	f(head+"[1,2]\n{}", "expected 1 columns")
	f(`{"code":401,"error":"who are you"}`, "who are you")
	f(`{}`, "is incomplete")
}
