package raft

import (
	"context"

	"github.com/hashicorp/raft"
)

// appendPipeline works around a deadlock in the pipelined replication of hashicorp/raft.
//
// The library stops reading responses after the first rejection, but may still send requests. Once
// two responses are unread, the sender blocks forever, so the follower gets no more entries in this
// term and Shutdown never returns. Closing the pipeline after a rejection releases the sender.
type appendPipeline struct {
	raft.AppendPipeline
	responses chan raft.AppendFuture
	cancel    context.CancelFunc
}

// AppendEntriesPipeline implements raft.Transport.
func (g *guardedTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := g.NetworkTransport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &appendPipeline{AppendPipeline: inner, responses: make(chan raft.AppendFuture), cancel: cancel}
	go p.forwardResponses(ctx)
	return p, nil
}

// forwardResponses passes AppendEntries responses to hashicorp/raft, up to and including the first
// rejection, and then closes the pipeline.
func (p *appendPipeline) forwardResponses(ctx context.Context) {
	defer p.Close()
	for {
		var f raft.AppendFuture
		select {
		case f = <-p.AppendPipeline.Consumer():
		case <-ctx.Done():
			return
		}
		select {
		case p.responses <- f:
		case <-ctx.Done():
			return
		}
		if res := f.Response(); !res.Success || res.Term > f.Request().Term {
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *appendPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline. It may be called more than once.
func (p *appendPipeline) Close() error {
	p.cancel()
	return p.AppendPipeline.Close()
}
