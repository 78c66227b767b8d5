package minion

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/server/expiry"
	"github.com/alluviumdb/alluvium/server/rebucket"
)

// rewritePoll is how often a minion asks for work during a rewrite, whose last round holds off writers.
const rewritePoll = 100 * time.Millisecond

// pollInterval returns the time until an idle minion asks for work again.
func (m *Minion) pollInterval() time.Duration {
	for _, job := range m.view.State().Jobs {
		if job.Kind == schema.TaskRewrite && job.Status == pb.JobStatus_JOB_RUNNING {
			return min(m.cfg.Poll, rewritePoll)
		}
	}
	return m.cfg.Poll
}

// rewriteLayout runs one round of a rewrite: it copies the input segments to the buckets of the next layout.
func rewriteLayout(ctx context.Context, w *Work) error {
	var before clusterstate.RewriteProgress
	if w.Attempt.Number > 0 {
		if err := json.Unmarshal(w.Attempt.Settings, &before); err != nil {
			return fmt.Errorf("invalid task settings: %w", err)
		}
	}
	round := w.Attempt.Table.Rewrite
	layout := proto.CloneOf(round.Layout)
	layout.Commit = round.Commit + 1 // the switch is yet to come, so all commits of the round precede it
	target, err := clusterstate.WithLayout(w.Attempt.Table, layout)
	if err != nil {
		return err
	}
	pieces, err := w.openMergeInputs(ctx, w.Attempt.Reads)
	defer release(pieces)
	if err != nil {
		return err
	}
	// Only the first round waits for statements, because writers may be waiting for the later ones.
	deadline := time.Now()
	if w.Attempt.Number == 0 {
		deadline = deadline.Add(maxStatementWait)
	}
	out := w.bucketWriter(ctx, target, pieces, deadline)
	out.Buckets = before.Buckets
	if w.Attempt.Number == 0 { // later rounds buffer few rows
		if err := awaitStatements(ctx, w.m.cfg.Memory, out.MaxBytes, deadline); err != nil {
			return err
		}
		defer w.m.cfg.Memory.Hold(ctx.Done(), out.MaxBytes)()
	}
	if target.Temporal {
		err = w.copyHistory(ctx, out, pieces, before.Commit)
	} else {
		inputs := make([]rebucket.Input, len(pieces))
		for i, p := range pieces {
			inputs[i] = rebucket.Input{MergeInput: p, Record: w.Attempt.Reads[i]}
		}
		err = out.CopyUpserts(ctx, inputs)
	}
	if err != nil {
		return err
	}
	return w.Result(clusterstate.RewriteProgress{Commit: round.Commit, Buckets: out.Buckets})
}

// bucketWriter returns a writer whose segments become the subtask's output. Its builds wait for the memory of statements
// until deadline.
func (w *Work) bucketWriter(ctx context.Context, target *pb.Table, inputs []build.MergeInput, deadline time.Time) *rebucket.Writer {
	var counts segment.Metadata // the first new segment takes over the records and rejections of the inputs
	var done, total uint64
	for _, in := range inputs {
		m := in.Metadata()
		counts.Records, counts.Rejected, total = counts.Records+m.Records, counts.Rejected+m.Rejected, total+uint64(in.NumDocs())
		counts.Errors = append(counts.Errors, m.Errors[:min(len(m.Errors), maxRowErrors-len(counts.Errors))]...)
	}
	return &rebucket.Writer{
		Table: target, MaxBytes: mergeLimit() / 4, MaxBuilderBytes: mergeLimit(),
		Config: func(seg *pb.Segment, meta *segment.Metadata) (build.Config, error) {
			meta.Name = segment.Name(target.Name, seg.Partition, seg.Sequence, nameTimestamp())
			meta.Records, meta.Rejected, meta.Errors = counts.Records, counts.Rejected, counts.Errors
			counts = segment.Metadata{}
			return w.Config(seg.SchemaVersion, meta)
		},
		Store: func(rows *build.Builder, cfg build.Config, seg *pb.Segment) error {
			done += uint64(rows.Rows())
			w.Progress(done, total, "writing "+cfg.Meta.Name)
			path := w.file()
			res, err := w.runBuild(ctx, rows.PeakBytes()-rows.MemoryBytes(), deadline, cfg, func(cfg build.Config) (build.Result, error) {
				rows.SetGrow(cfg.Grow)
				return rows.Write(ctx, w.m.fs, path)
			})
			if err != nil {
				return err
			}
			return w.Add(ctx, path, res, cfg.Table, seg)
		},
	}
}

// copyHistory copies the rows of the round's commits, which follow the given one. It verifies them first,
// because the switch would otherwise record new digests for tampered rows.
func (w *Work) copyHistory(ctx context.Context, out *rebucket.Writer, inputs []build.MergeInput, after uint64) error {
	st, _, err := w.current(ctx)
	if err != nil {
		return err
	}
	memory, err := w.reserveSeqs(ctx, inputs)
	if err != nil {
		return err
	}
	defer memory.Close()
	tab := w.Attempt.Table
	var buckets []*expiry.RowVerifier
	for b := range clusterstate.Buckets(tab) {
		buckets = append(buckets, &expiry.RowVerifier{Table: tab, Bucket: b})
	}
	for i, seg := range w.Attempt.Reads {
		if err := buckets[schema.BucketOfPartition(seg.Partition)].AddSegment(inputs[i].Segment); err != nil {
			return verificationError(err)
		}
	}
	commits := w.commits(ctx, memory, st, after, tab.Rewrite.Commit)
	for _, v := range buckets {
		w.Progress(uint64(v.Bucket), uint64(len(buckets)), "verifying the rows")
		if err := v.Verify(ctx, commits); err != nil {
			return verificationError(err)
		}
		if v.Uncovered > 0 {
			return fmt.Errorf("%s: %d rows have no digest", clusterstate.RemovalRejected, v.Uncovered)
		}
	}
	rows := expiry.NewTableRows(buckets)
	if _, err := rows.VerifyMoved(ctx, commits); err != nil {
		return verificationError(err)
	}
	return out.CopyHistory(ctx, rows, commits, after)
}
