package writelog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/server/blocks"
)

// blockHedgeDelay is how long to wait for a server to send a block before sending a hedged request
// to the next server.
const blockHedgeDelay = 250 * time.Millisecond

// Block returns the data of a block, from this server or from one of servers. It returns
// ErrBlockLost only if every server has confirmed that it does not have the block.
func (s *Store) Block(ctx context.Context, id string, servers []string, crc uint32) ([]byte, error) {
	data, err := s.Blocks.Get(id)
	if err == nil {
		return data, nil
	}
	var unconfirmed []error
	if !errors.Is(err, blocks.ErrNotFound) {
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
			in := s.env.View.State().Instances[servers[0]]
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
			if pending--; !errors.Is(r.err, ErrBlockLost) {
				unconfirmed = append(unconfirmed, r.err)
			}
		}
	}
	if len(unconfirmed) > 0 {
		return nil, errors.Join(unconfirmed...)
	}
	return nil, ErrBlockLost
}

// blockFrom fetches a block from another server. It returns ErrBlockLost if that server lacks the
// block or was removed.
func (s *Store) blockFrom(ctx context.Context, in *pb.Instance, id string, crc uint32) ([]byte, error) {
	switch {
	case in == nil: // the server was removed from the cluster
		return nil, ErrBlockLost
	case in.GrpcAddr == "":
		return nil, fmt.Errorf("server %s is unavailable", in.Id)
	}
	client, err := s.peers.Client(in.GrpcAddr)
	if err != nil {
		return nil, err
	}
	res, err := client.FetchBlock(ctx, &pb.FetchBlockRequest{ProtocolVersion: api.ProtocolVersion, Id: id})
	switch {
	case errors.Is(api.FromStatus(err), api.ErrNotFound):
		return nil, ErrBlockLost
	case err != nil:
		return nil, fmt.Errorf("server %s: %w", in.Id, api.Plain(err))
	case crc32c.Sum(res.Data) != crc:
		return nil, fmt.Errorf("server %s sent block %s with a wrong checksum", in.Id, id)
	}
	return res.Data, nil
}
