package proposer_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft-wal/segment"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
)

func putSetting(key, value string) *pb.Command {
	return &pb.Command{Key: key, Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a", Value: value}}}
}

func TestRetryDoesNotUndoLaterChange(t *testing.T) {
	p := proposertest.New(t)
	for _, cmd := range []*pb.Command{putSetting("k1", "old"), putSetting("k2", "new"), putSetting("k1", "old")} {
		proposertest.Apply(t, p, cmd)
	}
	if got, want := p.State().Setting("a"), "new"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCommandMustFitInALogEntry(t *testing.T) {
	p := proposertest.New(t)
	before := p.State().Index
	_, err := p.Propose(t.Context(), putSetting("", strings.Repeat("x", api.MaxCommandBytes)))
	if !errors.Is(err, &api.Error{Code: http.StatusInsufficientStorage}) || p.State().Index != before {
		t.Errorf("got %.100v, and %d new entries", err, p.State().Index-before)
	}
	proposertest.Apply(t, p, putSetting("", "small"))
	if api.MaxCommandBytes > segment.MaxEntrySize-1<<20 {
		t.Error("the log cannot read back the largest command")
	}
}

func TestLeaderHooks(t *testing.T) {
	p, applied := proposertest.New(t), 0
	p.AfterApply = func(*pb.Command, uint32, time.Duration) { applied++ }
	p.BeforeAppend = func(cmd *pb.Command) { cmd.GetPutSetting().Value = "completed" }
	proposertest.Apply(t, p, putSetting("", "proposed"))
	if got, want := p.State().Setting("a"), "completed"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := applied, 1; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCleanupNeedsNoAuthority(t *testing.T) {
	p, denied := proposertest.New(t), errors.New("denied")
	request := proposer.WithAuthority(t.Context(), func() error { return denied })
	if _, err := p.Propose(request, putSetting("", "change")); !errors.Is(err, denied) {
		t.Errorf("a change: %v", err)
	}
	if _, err := p.Propose(proposer.ForCleanup(request), putSetting("", "cleanup")); err != nil {
		t.Errorf("a cleanup: %v", err)
	}
}

func TestFailureWithInvalidUTF8ReachesTheLog(t *testing.T) {
	failed := &pb.AdvanceJob{Id: "unknown", Status: pb.JobStatus_JOB_FAILED, Error: "could not read \xff"}
	_, err := proposertest.New(t).Propose(t.Context(), &pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: failed}})
	if !errors.Is(err, api.ErrNotFound) {
		t.Errorf("got %v, want the state machine's error for an unknown job", err)
	}
}
