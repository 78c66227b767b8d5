package feed

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// pollInterval is how often a feeder checks a condition that it expects to change soon.
const pollInterval = 10 * time.Millisecond

// sharesStream reports whether the stream's partitions are divided among several servers. A table
// with one bucket uses a single server, because that bucket's replicas have to append every row
// anyway. So does a table whose deliveries or transactions span partitions.
func (fd *Feed) sharesStream() bool {
	return fd.Def().Buckets() > 1 && boundaryTopic(fd.Def()) == ""
}

// bucketHolders returns the replicas of all buckets.
func (fd *Feed) bucketHolders() (out []string) {
	for b := range fd.state().Buckets() {
		out = append(out, b.Segment().GetReplicas()...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// ExchangeStatus records the status of another feeder and returns this server's.
func (fd *Feed) ExchangeStatus(peer *pb.FeederStatus) *pb.FeederStatus {
	fd.leases.observe(peer)
	return fd.leases.status()
}

// runStatusLoop keeps this server's status current and probes the peers, until the table's context
// is canceled.
func (fd *Feed) runStatusLoop() {
	var probed time.Time
	for pause := time.Duration(0); retry.Sleep(fd.Ctx, pause); {
		fd.leases.refresh(fd.backlogged())
		own := fd.leases.status()
		if time.Since(probed) >= fd.svc.ElectionInterval && (own.Health != pb.FeederHealth_FEEDER_IDLE || slices.Contains(fd.bucketHolders(), own.Server)) {
			probed = time.Now()
			fd.broadcast(own)
		}
		fd.announce()
		if pause = fd.svc.ElectionInterval / 4; own.Backlogged {
			pause = pollInterval
		}
	}
}

// announce sends this server's status to the peers, unless they already have it.
func (fd *Feed) announce() {
	if own := fd.leases.status(); fd.announced.Load() != own.Version {
		fd.broadcast(own)
	}
}

// broadcast exchanges statuses with all peers. It does not wait for those that were unreachable.
func (fd *Feed) broadcast(own *pb.FeederStatus) {
	if fd.Def().Buckets() == 1 {
		// The table may have had more buckets. Without calls, its former feeders would seem to keep their leases forever.
		fd.leases.forgetPeers()
		return
	}
	var awaited sync.WaitGroup
	for _, id := range fd.leases.contacts(fd.bucketHolders()) {
		group := &awaited
		if fd.leases.unreachable(id) {
			group = &fd.env.WG
		}
		safego.Go(group, func() error { return fd.exchangeWith(id, own) }, func(err error) { fd.leases.setUnreachable(id, err != nil) })
	}
	awaited.Wait()
	fd.announced.Store(own.Version)
}

func (fd *Feed) exchangeWith(server string, own *pb.FeederStatus) error {
	client, err := fd.svc.client(server)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(fd.Ctx, probeTimeout)
	defer cancel()
	peer, err := client.ExchangeFeederStatus(ctx, &pb.FeederStatusRequest{ProtocolVersion: api.ProtocolVersion, Status: own})
	if err != nil {
		return err
	}
	if peer.Server != server {
		return fmt.Errorf("connected to the wrong server: %s is listening at the address registered for %s", peer.Server, server)
	}
	fd.leases.observe(peer)
	return nil
}

// backlogged reports whether this server's consumers are more than MaxUnappendedRows behind the
// commits. A new replica that is catching up does not count, because no query waits for it.
func (fd *Feed) backlogged() bool {
	t, rows := fd.state(), uint64(0)
	for id, appended := range fd.appended(fd.Def().ID) {
		b := t.Bucket(id)
		if seg := b.Segment(); seg != nil && (fd.env.Serves(seg) || !fd.env.ServedByPeer(seg)) {
			rows += b.NextSeq() - min(appended, b.NextSeq())
		}
	}
	return rows > fd.svc.MaxUnappendedRows
}

// awaitConsumers applies backpressure. For each bucket, it blocks while all of the bucket's live
// serving replicas are too far behind in appending committed rows.
func (f *feeder) awaitConsumers() error {
	f.feed.leases.refresh(f.feed.backlogged())
	for id := range f.table.Buckets() {
		for f.feed.leases.allBacklogged(clusterstate.Serving(f.state().Bucket(id).Segment())) && retry.Sleep(f.ctx, pollInterval) {
			f.feed.leases.refresh(f.feed.backlogged())
		}
	}
	return context.Cause(f.ctx)
}
