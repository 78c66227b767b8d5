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

// brokerNumber is the number that the process ids of a broker's sessions begin with. Two
// brokers rarely have the same; both are then asked.
func brokerNumber(id string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(id)) // never fails (hash.Hash)
	return 1 + h.Sum32()%2047
}

// cancelElsewhere asks the brokers that a session may belong to for the end of its
// statement.
func (b *Broker) cancelElsewhere(ctx context.Context, r session.CancelRequest) bool {
	if r.PID < 0 {
		return false // anybody could have all brokers asked
	}
	for _, in := range b.othersOf(r.PID) {
		if in.PgAddr != "" && b.peers.Cancel(ctx, in.PgAddr, r) {
			return true
		}
	}
	return false
}

// activityTime bounds how long other brokers may take to tell what their sessions do.
const activityTime = time.Second

// activities lists what the sessions of all brokers do that answer: behind a balancer, who
// looks for a session to end it may have come to another broker.
func (b *Broker) activities(ctx context.Context) []session.Activity {
	ctx, cancel := context.WithTimeout(ctx, activityTime)
	defer cancel()
	out := b.engine.Activities()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, in := range b.othersOf(-1) {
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

// othersOf returns the other brokers that may have the session with a process id, for a
// negative one all.
func (b *Broker) othersOf(pid int32) (out []*pb.Instance) {
	for id, in := range b.view.State().Instances {
		if in.Role == pb.Role_ROLE_BROKER && id != b.cfg.Instance.Id && (pid < 0 || brokerNumber(id) == session.BrokerOf(pid)) {
			out = append(out, in)
		}
	}
	return out
}

// httpOf returns the HTTP addresses of the other brokers that may have a session.
func (b *Broker) httpOf(pid int32) (out []string) {
	for _, in := range b.othersOf(pid) {
		if in.HttpAddr != "" {
			out = append(out, in.HttpAddr)
		}
	}
	return out
}
