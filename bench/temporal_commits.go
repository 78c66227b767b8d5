package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/safego"
)

const (
	// fewCommits is the number of commits in the baseline measurement. These commits write the
	// queriedKeys row keys that commitQueries read. All later commits write other keys, so the
	// table's history grows while the queried data stays the same.
	fewCommits, queriedKeys = 100, 20
	commitWriters           = 32
)

var commitQueries = []temporalQuery{
	{Name: "current point lookup", Own: temporalQueries[0].Own},
	{Name: "point lookup as of a commit", Own: temporalQueries[1].Own},
	{Name: "HISTORY of a key, with authors", Own: "SELECT * FROM HISTORY(px) WHERE instrument = {{.Instrument}}"},
	{Name: "latest ten rows of system.commits", Own: "SELECT * FROM system.commits ORDER BY commit DESC LIMIT 10"},
}

// measureCommitGrowth measures how query time grows with the number of commits. On a new node, it
// times the queries after fewCommits single-row commits, and again after o.Commits.
func measureCommitGrowth(ctx context.Context, w io.Writer, o *TemporalOptions) error {
	a, err := startAlluvium(ctx)
	if err != nil {
		return err
	}
	h := alluviumHistory{a}
	defer h.close()
	if err := h.begin(ctx); err != nil {
		return err
	}
	// commitQueries take a fraction of a millisecond, so time them 25 times as often as the other
	// temporal queries.
	run := temporalRun{o: &TemporalOptions{Instruments: queriedKeys, Periods: fewCommits / 2, Runs: 25 * o.Runs}}
	var millis [2][]float64
	for phase, commits := range [][2]int{{0, fewCommits}, {fewCommits, o.Commits}} {
		if err := h.commitRows(ctx, commits[0], commits[1], o.Instruments); err != nil {
			return err
		}
		for i := range commitQueries {
			took, _, err := run.timeQuery(ctx, h, &commitQueries[i])
			if err != nil {
				return fmt.Errorf("%s: %w", commitQueries[i].Name, err)
			}
			millis[phase] = append(millis[phase], took)
		}
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "\n| ms | after %d commits | after %d commits | ratio | target |\n|---|---|---|---|---|\n", fewCommits, o.Commits)
	for i, q := range commitQueries {
		fmt.Fprintf(&b, "| %s | %.3f | %.3f | %.2f × | 1.5 × |\n", q.Name, millis[0][i], millis[1][i], millis[1][i]/millis[0][i])
	}
	return report.WriteAll(w, b.Bytes())
}

// commitRows writes the rows [from, to) over several connections, each row in its own commit.
func (h alluviumHistory) commitRows(ctx context.Context, from, to, otherKeys int) error {
	var wg sync.WaitGroup
	errs := make([]error, commitWriters)
	for writer := range errs {
		safego.Go(&wg, func() error {
			conn, err := h.connect(ctx)
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			for n := from + writer; n < to && err == nil; n += commitWriters {
				key := n % queriedKeys
				if n >= fewCommits {
					key = queriedKeys + n%otherKeys
				}
				_, err = conn.Exec(ctx, "PUT INTO px VALUES ($1, '1970-01-01', NULL, $2, 1, 'EUR')", key, float64(n))
			}
			return err
		}, func(err error) { errs[writer] = err })
	}
	wg.Wait()
	return errors.Join(errs...)
}
