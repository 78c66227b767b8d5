package state

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/audit"
)

func recordAudit(source string, number uint64, entries string) *pb.Command {
	return &pb.Command{Body: &pb.Command_RecordAudit{RecordAudit: &pb.RecordAudit{Source: source, Number: number, Data: audit.Pack([]byte(entries))}}}
}

func tendAudit(c *pb.TendAudit) *pb.Command {
	return &pb.Command{Body: &pb.Command_TendAudit{TendAudit: c}}
}

func TestAuditLog(t *testing.T) {
	const entry = "{\"kind\":\"ddl\"}\n"
	m := newMachine(t)
	m.must(recordAudit("a", 1, entry+entry))
	m.must(recordAudit("b", 1, entry))
	hash := m.st.AuditHead().Hash
	var err error
	if m.st, err = Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil {
		t.Fatal(err)
	}
	m.must(recordAudit("a", 1, entry+entry))
	m.must(recordAudit("a", 2, entry))
	if want, _ := audit.Chain(audit.Link{Hash: audit.Origin}, bytes.Repeat([]byte(entry), 4), nil); want != (audit.Link{Seq: m.st.AuditHead().Last, Hash: m.st.AuditHead().Hash}) {
		t.Fatalf("%v, want %v", m.st.AuditHead(), want)
	}
	f := func(code uint32, cmd *pb.Command, want string) {
		t.Helper()
		res, got := m.apply(cmd), ""
		for b := range m.st.AuditBlocks(0) {
			got += fmt.Sprintf("%d-%d%s ", b.First, b.Last, b.Object)
		}
		if res.Code != code || got != want {
			t.Errorf("%d %s, blocks %q; want %d, %q", res.Code, res.Error, got, code, want)
		}
	}
	run := &pb.AuditBlock{First: 1, Last: 3, Hash: hash, Object: "o", Bytes: 7}
	f(http.StatusBadRequest, recordAudit("c", 1, "no entry\n"), "1-2 3-3 4-4 ")
	f(0, tendAudit(&pb.TendAudit{Forget: 4}), "1-2 3-3 4-4 ") // only archived blocks expire
	f(http.StatusConflict, tendAudit(&pb.TendAudit{Archived: &pb.AuditBlock{First: 1, Last: 3, Hash: "other", Object: "o"}}), "1-2 3-3 4-4 ")
	f(0, tendAudit(&pb.TendAudit{Archived: run}), "1-3o 4-4 ")
	f(0, tendAudit(&pb.TendAudit{Archived: run}), "1-3o 4-4 ")
	f(0, tendAudit(&pb.TendAudit{Forget: 4}), "4-4 ")
	if head := m.st.AuditHead(); head.StoredBytes != 0 || head.HeldBytes != uint64(len(audit.Pack([]byte(entry)))) {
		t.Errorf("%v", head)
	}

	m.st.auditHead.HeldBytes = maxAuditHeld
	f(http.StatusInsufficientStorage, recordAudit("a", 3, entry), "4-4 ")
	reserved := recordAudit("controller", 1, entry)
	reserved.GetRecordAudit().Reserved = true
	f(0, reserved, "4-4 5-5 ")

	var text bytes.Buffer
	if err := m.st.Export(&text, false); err != nil || bytes.Contains(text.Bytes(), []byte("audit")) {
		t.Errorf("an export without secrets: %s, %v", &text, err)
	}
}

func TestOldVotersAndAudit(t *testing.T) {
	if SetVersion(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: audit.SettingEvents, Value: "all"}}}, withAudit-1) {
		t.Error("the audit is turned on before all voters can keep its entries")
	}
}

func TestUsageOfManyUsers(t *testing.T) {
	m, report := newMachine(t), &pb.RecordUsage{Source: "s", Number: 1}
	for i := range maxUsageRows + 50 {
		report.Rows = append(report.Rows, &pb.UsageRow{Table: "t", User: fmt.Sprint(i), Roles: []string{"b"}, Counts: &pb.UsageCounts{Queries: 1}})
	}
	report.Rows = append(report.Rows, &pb.UsageRow{Table: "t", User: "7", Roles: []string{"a"}, Counts: &pb.UsageCounts{Queries: 1}})
	m.must(&pb.Command{Body: &pb.Command_RecordUsage{RecordUsage: report}})
	got := map[string]string{}
	for r := range m.st.Usage() {
		got[r.User] = fmt.Sprint(r.Counts.Queries, r.Roles)
	}
	if len(got) != maxUsageRows+1 || got[OtherUsers] != "50 []" || got["7"] != "2 [a b]" {
		t.Errorf("%d rows; others %s, one %s", len(got), got[OtherUsers], got["7"])
	}
}
