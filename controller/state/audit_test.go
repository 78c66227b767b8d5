package state

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/audit"
)

func recordAudit(source string, number uint64, entries string) *pb.Command {
	return &pb.Command{Body: &pb.Command_RecordAudit{RecordAudit: &pb.RecordAudit{Source: source, Number: number, Data: audit.Pack([]byte(entries))}}}
}

func maintainAudit(c *pb.MaintainAudit) *pb.Command {
	return &pb.Command{Body: &pb.Command_MaintainAudit{MaintainAudit: c}}
}

func TestAuditLog(t *testing.T) {
	const entry = "{\"kind\":\"ddl\"}\n"
	m := newMachine(t)
	m.must(recordAudit("a", 1, entry+entry))
	m.must(recordAudit("b", 1, entry))
	hash := m.st.AuditLog().Head().Hash
	var err error
	if m.st, err = Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil {
		t.Fatal(err)
	}
	m.must(recordAudit("a", 1, entry+entry))
	m.must(recordAudit("a", 2, entry))
	if want, _ := audit.Chain(audit.Link{Hash: audit.Origin}, bytes.Repeat([]byte(entry), 4),
		nil); want != (audit.Link{Seq: m.st.AuditLog().Head().Last, Hash: m.st.AuditLog().Head().Hash}) {
		t.Fatalf("%v, want %v", m.st.AuditLog().Head(), want)
	}
	f := func(code uint32, cmd *pb.Command, want string) {
		t.Helper()
		res, got := m.apply(cmd), ""
		for b := range m.st.AuditLog().Blocks(0) {
			got += fmt.Sprintf("%d-%d%s ", b.First, b.Last, b.Object)
		}
		if res.Code != code || got != want {
			t.Errorf("%d %s, blocks %q; want %d, %q", res.Code, res.Error, got, code, want)
		}
	}
	run := &pb.AuditBlock{First: 1, Last: 3, Hash: hash, Object: "o", Bytes: 7}
	f(http.StatusBadRequest, recordAudit("c", 1, "no entry\n"), "1-2 3-3 4-4 ")
	f(0, maintainAudit(&pb.MaintainAudit{ExpireThrough: 4}), "1-2 3-3 4-4 ") // no effect: only archived audit blocks can expire
	f(http.StatusConflict, maintainAudit(&pb.MaintainAudit{Archived: &pb.AuditBlock{First: 1, Last: 3, Hash: "other", Object: "o"}}), "1-2 3-3 4-4 ")
	f(0, maintainAudit(&pb.MaintainAudit{Archived: run}), "1-3o 4-4 ")
	f(0, maintainAudit(&pb.MaintainAudit{Archived: run}), "1-3o 4-4 ")
	f(0, maintainAudit(&pb.MaintainAudit{ExpireThrough: 4}), "4-4 ")
	if head := m.st.AuditLog().Head(); head.StoredBytes != 0 || head.InlineBytes != uint64(len(audit.Pack([]byte(entry)))) {
		t.Errorf("%v", head)
	}

	small := recordAudit("a", 3, entry)
	small.BufferLimits = &pb.BufferLimits{AuditBytes: 2 * m.st.AuditLog().Head().InlineBytes}
	f(http.StatusInsufficientStorage, small, "4-4 ")

	// Fill the audit buffer to its limit. The value is hard-coded here, because changing the limit
	// would change how existing log entries are applied.
	m.st.AuditLog().Head().InlineBytes = 64 << 20
	f(http.StatusInsufficientStorage, recordAudit("a", 3, entry), "4-4 ")
	reserved := recordAudit("controller", 1, entry)
	reserved.GetRecordAudit().Reserved = true
	f(0, reserved, "4-4 5-5 ")

	var text bytes.Buffer
	if err := m.st.Export(&text, false); err != nil || bytes.Contains(text.Bytes(), []byte("audit")) {
		t.Errorf("an export without secrets: %s, %v", &text, err)
	}
}
