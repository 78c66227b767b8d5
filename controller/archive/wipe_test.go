package archive

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func (p *pastStates) wipe(t *testing.T, start time.Time) {
	t.Helper()
	p.apply(t, &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: clusterstate.JobWipe}}}})
	wipe, err := p.w.BeginWipe(t.Context(), p.st)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // a retry deletes nothing that the first run has written
		if err := wipe.Run(t.Context(), start); err != nil {
			t.Fatal(err)
		}
	}
	p.checkRestores(t, p.store)
}

// A wipe replaces the archive with an unbroken chain that has the same states, and archiving continues.
func TestWipeKeepsStates(t *testing.T) {
	p := newPastStates(t)
	for range 2 {
		p.wipe(t, time.Time{})
		w := &window{cluster: "c1"}
		w.reader, _ = newReader(t.Context(), p.store, "c1", "k")
		if err := w.list(t.Context()); err != nil || len(w.spans()) != 1 {
			t.Fatalf("the spans are %v: %v", w.spans(), err)
		}
		for _, want := range p.states {
			past, _, err := w.read(t.Context(), p.timeOf(want.Index))
			if err != nil || !past.State.Redacted() || past.State.Index != want.Index || past.State.NumTables() != want.NumTables() {
				t.Fatalf("index %d: got %+v, %v", want.Index, past, err)
			}
		}
		if _, _, err := ReadPoint(t.Context(), p.store, "", w.objects.oldestFirst()[0].point().ID, "k"); err == nil {
			t.Error("a redacted state was restored as it is")
		}
		p.grow(t, p.w, 1)
		p.checkRestores(t, p.store)
	}
	p.wipe(t, time.Now())
	if left, err := list(t.Context(), p.store, "c1"); err != nil || len(left) != 1 {
		t.Errorf("without a window, left are %v: %v", left, err)
	}
}

// Values reach the archive in rejected commands and in the parts of large ones, too.
func TestWipeRedactsCommandsWithoutEffect(t *testing.T) {
	p, secret := newPastStates(t), []byte("a secret value")
	p.apply(t, &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{
		Tables: []*pb.TableWrites{{TableId: 999, Blocks: []*pb.WriteBlock{{Data: secret}}}}}}})
	p.apply(t, &pb.Command{Body: &pb.Command_PutPart{PutPart: &pb.CommandPart{Key: "large", Data: secret}}})
	p.apply(t, &pb.Command{Body: &pb.Command_JoinParts{JoinParts: &pb.JoinParts{Key: "large"}}})
	p.wipe(t, time.Time{})
	objects, err := list(t.Context(), p.store, "c1")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range objects {
		if err := o.get(t.Context(), p.store, func(in io.Reader) error {
			content, err := io.ReadAll(in)
			if bytes.Contains(content, secret) {
				t.Errorf("the value is in %s", o.key())
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
}
