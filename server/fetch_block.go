package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/server/blocks"
)

// blockHedgeDelay is how long a server may take to send a block before the next one is asked too.
const blockHedgeDelay = 250 * time.Millisecond

// block returns the data of a block, from this server or from one of servers. It returns
// errBlockLost only if every server has confirmed that it does not have the block.
func (s *writeStore) block(ctx context.Context, id string, servers []string, crc uint32) ([]byte, error) {
	data, err := s.blocks.Get(id)
	if err == nil {
		return data, nil
	}
	var unconfirmed []error
	if !errors.Is(err, blocks.ErrNone) {
		unconfirmed = append(unconfirmed, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		data []byte
		err  error
	}
	servers = slices.DeleteFunc(slices.Clone(servers), func(id string) bool { return id == s.env.Instance.Id })
	responses := make(chan response, len(servers))
	for pending := 0; len(servers)+pending > 0; {
		var hedge <-chan time.Time
		if len(servers) > 0 {
			in := s.env.view.State().Instances[servers[0]]
			var data []byte
			safego.Go(nil, func() (err error) {
				data, err = s.blockFrom(ctx, in, id, crc)
				return err
			}, func(err error) { responses <- response{data, err} })
			servers, hedge = servers[1:], time.After(blockHedgeDelay)
			pending++
		}
		select {
		case <-hedge:
		case r := <-responses:
			if r.err == nil {
				return r.data, nil
			}
			if pending--; !errors.Is(r.err, errBlockLost) {
				unconfirmed = append(unconfirmed, r.err)
			}
		}
	}
	if len(unconfirmed) > 0 {
		return nil, errors.Join(unconfirmed...)
	}
	return nil, errBlockLost
}
