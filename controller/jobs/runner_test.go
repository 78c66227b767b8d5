package jobs

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
	"github.com/alluviumdb/alluvium/controller/state"
)

func TestPauseWinsOverConcurrentStep(t *testing.T) {
	r := &Runner{Cluster: proposertest.New(t), Log: slog.New(slog.DiscardHandler)}
	steps := 0
	r.Register("test", func(ctx context.Context, _ *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
		steps++
		_, err := r.SetStatus(ctx, job.Id, pb.JobStatus_JOB_PAUSED, "")
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_DONE}, err
	})
	job, err := r.Begin(t.Context(), &pb.Job{Kind: "test", Subject: "a", Locks: []string{"a"}})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := r.StepAll(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := r.Cluster.State().Job(job.Id).Status, pb.JobStatus_JOB_PAUSED; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := steps, 1; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	// A paused job keeps its locks.
	_, err = r.Begin(t.Context(), &pb.Job{Kind: "test", Subject: "a", Locks: []string{"a"}})
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("got %v, want %v", err, api.ErrConflict)
	}
}

func TestStepSeesWhatEarlierStepsHaveChanged(t *testing.T) {
	r := &Runner{Cluster: proposertest.New(t), Log: slog.New(slog.DiscardHandler)}
	var ended []int // the number of ended jobs that each step saw
	r.Register("test", func(_ context.Context, st *state.State, _ *pb.Job) (*pb.AdvanceJob, error) {
		n := 0
		for job := range st.Jobs() {
			if !state.JobOpen(job) {
				n++
			}
		}
		ended = append(ended, n)
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_DONE}, nil
	})
	for _, subject := range []string{"a", "b"} {
		if _, err := r.Begin(t.Context(), &pb.Job{Kind: "test", Subject: subject}); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.StepAll(t.Context()); err != nil || !slices.Equal(ended, []int{0, 1}) {
		t.Errorf("the steps saw %v ended jobs (%v)", ended, err)
	}
}

func TestPanicFailsOnlyItsStep(t *testing.T) {
	r := &Runner{Cluster: proposertest.New(t), Log: slog.New(slog.DiscardHandler)}
	steps := 0
	r.Register("test", func(context.Context, *state.State, *pb.Job) (*pb.AdvanceJob, error) {
		steps++
		panic("a bug")
	})
	for _, subject := range []string{"a", "b"} {
		if _, err := r.Begin(t.Context(), &pb.Job{Kind: "test", Subject: subject}); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.StepAll(t.Context()); err == nil || steps != 2 {
		t.Errorf("got %v after %d steps, want an error after 2", err, steps)
	}
}
