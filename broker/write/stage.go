package write

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// stageHedgeDelay is how long to wait for servers to stage a block before sending a hedged request
// to an additional server.
const stageHedgeDelay = 2 * time.Second

// send stages a block of uncommitted rows on as many servers as the table's replication requires,
// up to clusterstate.BlockCopies, and records those servers in b.Servers.
//
// When a replica is unavailable, another server of the same tenant stores the second copy. Such a
// substitute is not notified of the commit and drops its copy after clusterstate.StagedWriteTTL, so
// at least one copy must be on a replica. The other replicas fetch the block from that replica.
func (w *Writer) send(ctx context.Context, t *schema.Table, b *pb.WriteBlock, data []byte, replicas []string) error {
	need := min(clusterstate.BlockCopies, max(t.Config.Replication, 1), len(replicas))
	stage := func(ctx context.Context, server string) error { return w.stageOn(ctx, server, b, data) }
	substitutes := func() []string { return substitutesFor(w.view.State(), replicas) }
	var err error
	if b.Servers, err = stageCopies(ctx, need, replicas, substitutes, stage); err == nil {
		return nil
	}
	w.Discard([]*pb.WriteBlock{b})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return sqlerr.New(sqlerr.IOError, "could not write rows to table %q: %w", t.Name, err).
		WithHint("No rows were written. Retry the statement.")
}

// stageCopies calls stage concurrently until it has succeeded on need servers, including a
// replica. It tries the replicas first, and one more server after each failure or delay. It
// returns the servers that have a copy, even with an error. No call outlives stageCopies.
func stageCopies(ctx context.Context, need int, replicas []string, substitutes func() []string,
	stage func(ctx context.Context, server string) error) (staged []string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		server string
		err    error
	}
	outcomes := make(chan outcome)
	candidates, pending := replicas, 0
	// substituted is true once there is no further list of servers to fall back on. It starts as
	// true if only one copy is needed, because that copy must be on one of the replicas.
	substituted := need == 1
	tryNext := func() {
		if len(candidates) == 0 && !substituted {
			candidates, substituted = substitutes(), true
		}
		if len(candidates) == 0 || ctx.Err() != nil {
			return
		}
		server := candidates[0]
		candidates = candidates[1:]
		pending++
		safego.Go(nil, func() error { return stage(ctx, server) }, func(err error) { outcomes <- outcome{server, err} })
	}
	enough := func() bool {
		return len(staged) >= need && slices.ContainsFunc(staged, func(s string) bool { return slices.Contains(replicas, s) })
	}
	for range need {
		tryNext()
	}
	hedge := time.NewTicker(stageHedgeDelay)
	defer hedge.Stop()
	var errs []error
	for pending > 0 {
		select {
		case <-hedge.C:
			if len(staged) < need {
				tryNext()
			}
		case o := <-outcomes:
			pending--
			if o.err != nil {
				if errs = append(errs, o.err); len(staged) < need {
					tryNext()
				}
			} else if staged = append(staged, o.server); enough() {
				cancel()
			}
		}
	}
	if enough() {
		return staged, nil
	}
	return staged, errors.Join(append(errs, context.Cause(ctx))...)
}

// substitutesFor returns the servers that may temporarily store a staged block in place of an
// unavailable replica. A server qualifies if it is not a replica itself and has all the tags of one
// of the replicas.
func substitutesFor(st *clusterview.State, replicas []string) []string {
	var out []string
	for id, in := range st.Instances {
		if in.Role != pb.Role_ROLE_SERVER || in.Removed || in.Draining || slices.Contains(replicas, id) {
			continue
		}
		if slices.ContainsFunc(replicas, func(r string) bool { return hasTagsOf(in, st.Instances[r]) }) {
			out = append(out, id)
		}
	}
	return out
}

func hasTagsOf(in, other *pb.Instance) bool {
	return len(other.GetTags()) > 0 && !slices.ContainsFunc(other.Tags, func(tag string) bool { return !slices.Contains(in.Tags, tag) })
}
