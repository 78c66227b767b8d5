package broker

import (
	"context"
	"hash/fnv"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// brokerNumber hashes a broker's ID to the prefix that all its session PIDs share. If two brokers
// hash to the same number, cancel requests go to both.
func brokerNumber(id string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(id)) // never fails (hash.Hash)
	return 1 + h.Sum32()%2047
}

// forwardCancel forwards a cancel request to the brokers that may own the session.
func (b *Broker) forwardCancel(ctx context.Context, r session.CancelRequest) bool {
	if r.PID < 0 {
		return false // a negative PID would send the request to every broker
	}
	for _, in := range b.otherBrokers(r.PID) {
		if in.PgAddr != "" && b.peers.Cancel(ctx, in.PgAddr, r) {
			return true
		}
	}
	return false
}

// activityTimeout bounds the wait for the session lists of other brokers.
const activityTimeout = time.Second

// activities lists the sessions of all brokers that respond. Behind a load balancer, the session
// that a user wants to terminate may be on any broker.
//
// No statement is charged for encoding and decoding the lists, so each user fetches only a few at a time.
// activities returns nil if ctx ends before it is the user's turn.
func (b *Broker) activities(ctx context.Context, user string) []session.Activity {
	release, err := b.activitySlots.Acquire(ctx, user, 1)
	if err != nil {
		return nil
	}
	defer release()
	// A short statement timeout must not free the slot while the other brokers are still working.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), activityTimeout)
	defer cancel()
	out := b.engine.Activities()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, in := range b.otherBrokers(-1) {
		if in.PgAddr == "" {
			continue
		}
		safego.BestEffort(&wg, func() {
			list := b.peers.Activities(ctx, in.PgAddr)
			mu.Lock()
			defer mu.Unlock()
			out = append(out, list...)
		})
	}
	wg.Wait()
	return out
}

// otherBrokers returns the other brokers that may own session pid, or all other brokers if pid is
// negative.
func (b *Broker) otherBrokers(pid int32) (out []*pb.Instance) {
	for id, in := range b.view.State().Instances {
		if in.Role == pb.Role_ROLE_BROKER && id != b.cfg.Instance.Id && (pid < 0 || brokerNumber(id) == session.BrokerOf(pid)) {
			out = append(out, in)
		}
	}
	return out
}

// peerHTTPAddrs returns the HTTP addresses of the other brokers that may own the given session.
func (b *Broker) peerHTTPAddrs(pid int32) (out []string) {
	for _, in := range b.otherBrokers(pid) {
		if in.HttpAddr != "" {
			out = append(out, in.HttpAddr)
		}
	}
	return out
}
