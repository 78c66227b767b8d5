package proposer

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// maxCombineDelay limits how long a commit of stream records waits to be combined with commits from
// other servers. It is well below the servers' commit timeout.
const maxCombineDelay = 500 * time.Millisecond

// commitCombiner merges the proposals of a table's feeders, the server components that commit
// stream records as transactions. It produces one commit per commit interval, so that the commit
// rate does not grow with the number of servers. Feeders align their intervals, so their proposals
// arrive at about the same time. A round ends as soon as every recently active feeder has proposed,
// or after half an interval.
//
// The combined command needs no idempotency key, because the state machine detects a repeated
// proposal by its stream offsets.
type commitCombiner struct {
	apply func(*pb.Command) (*pb.ApplyResponse, error)

	mu     sync.Mutex
	tables map[uint32]*feederSet
}

// feederSet tracks the servers that commit stream records to one table, and their current round of
// proposals.
type feederSet struct {
	activeUntil map[string]time.Time // when each server stops counting as active
	round       *combineRound        // proposals being collected for the next commit; nil if none
}

type combineRound struct {
	proposals []*feederProposal
	awaited   map[string]time.Time // active servers that have not proposed in this round
	complete  chan struct{}        // closed when all active servers have proposed
	applied   chan struct{}        // closed when the proposals have their results
}

type feederProposal struct {
	cmd *pb.Command
	res *pb.ApplyResponse
	err error
}

// isCombinable reports whether c can be merged with other commits, which requires that it only
// appends stream records. A commit message, a truncation or a read set would apply to the whole
// merged commit.
func isCombinable(c *pb.CommitWrites) bool {
	if len(c.Tables) != 1 || c.Info == nil {
		return false
	}
	w := c.Tables[0]
	return len(w.OffsetRanges) > 0 && w.ChangeMarks == nil && !w.Truncate && w.Rollback == 0 && c.Info.Message == "" && len(c.Info.Reads) == 0
}

// propose merges a commit with the other proposals of the current round and returns its result. The
// first caller in a round applies the merged commit on behalf of all callers.
func (c *commitCombiner) propose(cmd *pb.Command, hint *pb.CombineHint) (*pb.ApplyResponse, error) {
	p, interval := &feederProposal{cmd: cmd}, time.Duration(hint.IntervalMicros)*time.Microsecond
	set, round, first := c.join(p, hint.Feeder, interval)
	if first {
		select {
		case <-round.complete:
		case <-time.After(min(interval/2, maxCombineDelay)):
			c.mu.Lock()
			if set.round == round {
				set.round = nil
			}
			c.mu.Unlock()
		}
		if err := safego.Call(func() error { c.applyRound(round.proposals); return nil }); err != nil {
			// A panic fails the proposals that have no result yet.
			for _, q := range round.proposals {
				if q.res == nil && q.err == nil {
					q.err = err
				}
			}
		}
		close(round.applied)
	}
	<-round.applied
	return p.res, p.err
}

// join adds a proposal to the batch (round) being collected for its table, starting a new round if
// necessary. first is true if it did.
func (c *commitCombiner) join(p *feederProposal, feeder string, interval time.Duration) (set *feederSet, round *combineRound, first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, table := time.Now(), p.cmd.GetCommitWrites().Tables[0].TableId
	maps.DeleteFunc(c.tables, func(_ uint32, s *feederSet) bool {
		maps.DeleteFunc(s.activeUntil, func(_ string, until time.Time) bool { return now.After(until) })
		return len(s.activeUntil) == 0
	})
	if set = c.tables[table]; set == nil {
		set = &feederSet{activeUntil: map[string]time.Time{}}
		c.tables[table] = set
	}
	if first = set.round == nil; first {
		set.round = &combineRound{awaited: maps.Clone(set.activeUntil), complete: make(chan struct{}), applied: make(chan struct{})}
	}
	// Combined commits wait for this server's proposal during the next 1.5 commit intervals. Once
	// the server misses an interval, later commits no longer wait for it.
	set.activeUntil[feeder] = now.Add(interval * 3 / 2)
	round = set.round
	round.proposals = append(round.proposals, p)
	if delete(round.awaited, feeder); len(round.awaited) == 0 {
		set.round = nil
		close(round.complete)
	}
	return set, round, first
}

// applyRound applies proposals as one commit. If the log rejects it, applyRound applies them
// separately, so that a stale proposal does not fail the others.
func (c *commitCombiner) applyRound(proposals []*feederProposal) {
	if len(proposals) > 1 {
		if res, err := c.apply(combine(proposals)); err != nil || res.Code == 0 {
			for _, p := range proposals {
				p.res, p.err = res, err
			}
			return
		}
	}
	for _, p := range proposals {
		p.res, p.err = c.apply(p.cmd)
	}
}

// combine returns one command with the blocks and offsets of all proposals.
func combine(proposals []*feederProposal) *pb.Command {
	last := proposals[len(proposals)-1].cmd
	all := &pb.TableWrites{TableId: last.GetCommitWrites().Tables[0].TableId}
	var tokens []string
	for _, p := range proposals {
		c := p.cmd.GetCommitWrites()
		all.Blocks, all.OffsetRanges = append(all.Blocks, c.Tables[0].Blocks...), append(all.OffsetRanges, c.Tables[0].OffsetRanges...)
		tokens = append(tokens, c.Info.Token)
	}
	slices.Sort(tokens)
	info := &pb.CommitInfo{Author: last.GetCommitWrites().Info.Author, Token: strings.Join(tokens, " ")}
	return &pb.Command{
		Proposer: last.Proposer, User: last.User, TimeMicros: last.TimeMicros,
		Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{all}, Info: info}},
	}
}

// applyCombined applies a merged commit. It uses the proposer's own context, because several
// callers share the commit and none of them should be able to cancel it.
func (p *Proposer) applyCombined(cmd *pb.Command) (*pb.ApplyResponse, error) {
	ctx, cancel := context.WithTimeout(p.Ctx, ForwardTimeout)
	defer cancel()
	return p.ApplyAsLeader(ctx, cmd)
}
