package httpapi

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// An error is not charged, and stays in memory until the client has read it.
func TestErrorsDoNotGrowWithRequests(t *testing.T) {
	c := newClient(t, session.Config{})
	f := func(route, body string, status int, want string) {
		t.Helper()
		method, target, _ := strings.Cut(route, " ")
		got, response := call(c.h, method, target, []byte(body))
		if got != status || len(response) > 32<<10 || !strings.Contains(string(response), want) {
			t.Errorf("%.30s %.30q: status %d with %d bytes: %.200s", route, body, got, len(response), response)
		}
	}
	long := strings.Repeat("\x7f", 60_000)
	f("POST /v1/query", `{"`+long+`": 1}`, 400, "unknown field")
	f("POST /v1/query", `{"sql": "SELECT 1", "settings": {"`+long+`": []}}`, 400, "setting")
	f("POST /query/sql", `{"sql": "SELECT 1", "trace": "`+long+`"}`, 200, "must be true or false")
	f("POST /query/sql", `{"sql": "SELECT 1", "queryOptions": "`+long+`"}`, 200, "query option")
	f("POST /query/sql", `{"sql": "SELECT /*`+long+`*/ missing /*`+long+`*/"}`, 200, "*/ missing /*")
	f("GET /responseStore/"+strings.Repeat("%80", 20_000), "", 404, "no stored result")
	f("POST /query/sql?getCursor=true&numRows="+strings.Repeat("%80", 20_000), `{"sql": "SELECT 1"}`, 200, "numRows")
}

func TestUnknownFieldIsNotQuotedInFull(t *testing.T) {
	c := newClient(t, session.Config{})
	body := []byte(`{"` + strings.Repeat("\x7f", 4<<20) + `": 1}`)
	before := testutil.AllocatedBytes()
	status, _ := call(c.h, "POST", "/v1/query", body)
	if allocated := testutil.AllocatedBytes() - before; status != 400 || allocated > 6*int64(len(body)) {
		t.Errorf("status %d after allocating %d bytes for a request of %d", status, allocated, len(body))
	}
}

func TestRequestMustBeUTF8(t *testing.T) {
	c := newClient(t, session.Config{})
	for _, route := range []string{"POST /v1/query", "POST /query/sql"} {
		c.expect(route, `{"sql": "SELECT '`+"\xff"+`'"}`, 400, "request body is not valid UTF-8")
	}
}

func TestCaretInLongLine(t *testing.T) {
	h := newClient(t, session.Config{}).h
	comment := "/*" + strings.Repeat("ä", 5000) + "*/"
	r := post(t, h, sqlBody{"sql": "SELECT " + comment + " missing " + comment})
	lines := strings.Split(r.Exceptions[0].Message, "\n")
	line, caret := []rune(lines[1]), strings.Index(lines[2], "^")
	if !strings.HasPrefix(lines[1], "…ä") || !strings.HasSuffix(lines[1], "ä…") || !strings.HasPrefix(string(line[caret:]), "missing") {
		t.Errorf("the caret is at character %d of %.2500s", caret, lines[1])
	}
}
