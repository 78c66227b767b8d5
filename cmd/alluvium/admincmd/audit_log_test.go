package admincmd

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/security/audit"
)

func TestAuditVerify(t *testing.T) {
	var lines []string
	chain := func(at audit.Link, entries string) audit.Link {
		end, err := audit.Chain(at, []byte(entries), func(_ uint64, line []byte) { lines = append(lines, string(line)+"\n") })
		if err != nil {
			t.Fatal(err)
		}
		return end
	}
	const entry = "{\"kind\":\"ddl\"}\n"
	second := chain(audit.Link{Hash: audit.Origin}, entry+entry)
	last := chain(second, entry+fmt.Sprintf("{\"kind\":\"audit_log\",\"action\":\"retention\",\"detail\":\"entries up to %s go\"}\n", second)+entry)
	f := func(first, end int, input, want string, args ...string) {
		t.Helper()
		controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			from, _ := strconv.Atoi(r.URL.Query().Get("from"))
			if r.URL.Path == "/v1/audit" {
				fmt.Fprintf(w, `{"last": %d, "hash": %q}`, last.Seq, last.Hash)
			} else if from = max(from, first); from <= end {
				fmt.Fprint(w, lines[from-1])
			}
		}))
		defer controller.Close()
		var out bytes.Buffer
		cmd := newAudit()
		cmd.SetArgs(append(args, "--controller", controller.URL))
		cmd.SetIn(strings.NewReader(input))
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		if err := cmd.ExecuteContext(t.Context()); !strings.Contains(out.String(), want) {
			t.Errorf("%v: %s%v, want %q", args, &out, err, want)
		}
	}
	f(1, 5, "", "Entries 1 to 5 are intact.\nLast link: "+last.String(), "verify", "--expect", second.String())
	f(3, 5, "", "Entries 3 to 5 are intact", "verify", "--expect", second.String())
	f(4, 5, "", "their deletion was not recorded", "verify")
	f(1, 4, "", "entries 5 to 5 are missing", "verify")
	f(1, 5, "", "entries 1 to 5 do not include the entry specified with --expect (2:ab)", "verify", "--expect", "2:ab")
	f(1, 5, "", lines[3]+lines[4], "export", "--from", "4")
	f(0, 0, lines[0]+lines[1]+lines[1]+lines[2], "Ignored 1 identical duplicate", "verify", "-")
	f(0, 0, lines[0]+lines[2], "entries 2 to 2 are missing", "verify", "-")
}
