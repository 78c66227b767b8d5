package feed

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// leaseTable decides which stream partitions this server reads, based on the statuses exchanged by
// a table's feeders (the servers that ingest its stream). It does no I/O and is safe for concurrent
// use.
//
// Each feeder runs assignPartitions over the feeders that it can see, and announces its own share
// as the partitions that it "wants". Feeders may see different peers and so compute different
// assignments. They therefore act on each other's announcements:
//
//   - A feeder releases a partition only to a peer that wants it or already holds it.
//   - A feeder acquires a partition that it wants once no peer holds it.
//   - Any feeder acquires a partition that no feeder has wanted or held for a while.
//
// The lower instance ID wins a tie. Leases only avoid wasted work. They are not needed for
// correctness, because the Raft log rejects duplicate commits.
type leaseTable struct {
	interval time.Duration // how often the table's feeders send each other their status
	// changed signals the reader set to reevaluate which partitions this server should read.
	changed chan struct{}

	mu         sync.Mutex
	own        *pb.FeederStatus // this server's status; immutable, replaced by update
	releasedAt time.Time        // when own.ReleasedIndex was set
	peers      map[string]*peerFeeder
	orphaned   map[uint32]time.Time // when each partition was first seen with no feeder wanting or holding it
	// members and partitions are the inputs from which own.Desired was last computed.
	members    []string
	partitions []uint32
}

// peerFeeder is what this server knows about another feeder.
type peerFeeder struct {
	status      *pb.FeederStatus // nil if the peer has never responded
	lastContact time.Time
	unreachable bool // the last call to the peer failed, although the peer may still call this server
}

func newLeaseTable(table uint32, server string, interval time.Duration) *leaseTable {
	return &leaseTable{
		interval: interval, changed: make(chan struct{}, 1), peers: map[string]*peerFeeder{},
		own: &pb.FeederStatus{TableId: table, Server: server, Incarnation: rand.Uint64()},
	}
}

// status returns this server's status, which the caller must not modify.
func (l *leaseTable) status() *pb.FeederStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.own
}

// update changes this server's status. l.mu must be held.
func (l *leaseTable) update(change func(*pb.FeederStatus)) {
	next := proto.CloneOf(l.own)
	if change(next); !proto.Equal(next, l.own) {
		next.Version++
		l.own = next
	}
}

func (l *leaseTable) notify() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// observe records the status of a peer, unless a newer status has already arrived.
func (l *leaseTable) observe(s *pb.FeederStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peer(s.Server)
	p.lastContact = time.Now()
	if p.status == nil || s.Incarnation != p.status.Incarnation || s.Version > p.status.Version {
		p.status = s
		l.notify()
	}
}

// peer returns the entry of a server, creating it if necessary. l.mu must be held.
func (l *leaseTable) peer(id string) *peerFeeder {
	if l.peers[id] == nil {
		l.peers[id] = &peerFeeder{}
	}
	return l.peers[id]
}

func (l *leaseTable) forgetPeers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.peers)
}

func (l *leaseTable) setUnreachable(id string, unreachable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peer(id).unreachable = unreachable
}

func (l *leaseTable) unreachable(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.peers[id] != nil && l.peers[id].unreachable
}

// alive reports whether a peer is considered live, so that its leases are honored. A peer is dead
// only if it has been silent and a call to it has failed. Silence alone is not enough, because it
// may be this server that is slow.
func (l *leaseTable) alive(p *peerFeeder) bool {
	return p != nil && p.status != nil && (!p.unreachable || time.Since(p.lastContact) < l.interval*3/2)
}

// contacts returns the peers to exchange statuses with: the replicas of the table's buckets
// (holders), and any other servers that are still reading the stream or have just released
// partitions. It removes all other peers from the table.
func (l *leaseTable) contacts(holders []string) (out []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range holders {
		l.peer(id)
	}
	delete(l.peers, l.own.Server)
	for id, p := range l.peers {
		if slices.Contains(holders, id) || l.alive(p) && (p.status.Health != pb.FeederHealth_FEEDER_IDLE || p.status.ReleasedIndex > 0) {
			out = append(out, id)
		} else {
			delete(l.peers, id)
		}
	}
	return out
}

// feeders returns the statuses of the table's other feeders that are alive and whose
// pb.FeederHealth is at least health. l.mu must be held.
func (l *leaseTable) feeders(health pb.FeederHealth) (out []*pb.FeederStatus) {
	for _, p := range l.peers {
		if l.alive(p) && p.status.Health >= health {
			out = append(out, p.status)
		}
	}
	return out
}

func (l *leaseTable) hasHealthyPeer() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.feeders(pb.FeederHealth_FEEDER_HEALTHY)) > 0
}

// hasIdlePeer reports whether some peer is not known to have an active ingestion session.
func (l *leaseTable) hasIdlePeer() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.feeders(pb.FeederHealth_FEEDER_IMPAIRED)) < len(l.peers)
}

// hasPeers reports whether other servers are reading partitions.
func (l *leaseTable) hasPeers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.feeders(pb.FeederHealth_FEEDER_IMPAIRED), func(s *pb.FeederStatus) bool { return len(s.Leased) > 0 })
}

// want computes this server's share of the partitions and stores it in the server's status. The
// caller must announce that status before the next call to decide, so that if two servers want the
// same partition, at least one of them knows about the other.
func (l *leaseTable) want(partitions []uint32, health pb.FeederHealth) {
	l.mu.Lock()
	defer l.mu.Unlock()
	members := []string{l.own.Server}
	for _, s := range l.feeders(health) {
		members = append(members, s.Server)
	}
	slices.Sort(members)
	if health == l.own.Health && slices.Equal(members, l.members) && slices.Equal(partitions, l.partitions) {
		return
	}
	l.members, l.partitions = members, partitions
	l.update(func(s *pb.FeederStatus) {
		s.Health, s.Desired = health, assignPartitions(s.TableId, partitions, members)[s.Server]
	})
}

// decide returns the partitions that this server has just acquired and the partitions that it
// should release. index is the log index of the cluster view that new readers will start from.
// behind is true if acquisition has to wait because that view lacks a previous holder's last
// commit.
func (l *leaseTable) decide(index uint64) (acquired, surplus []uint32, behind bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wanter, holder := map[uint32]string{}, map[uint32]string{}
	for _, s := range l.feeders(l.own.Health) {
		recordLowest(wanter, s.Desired, s.Server)
		recordLowest(holder, s.Leased, s.Server)
	}
	outranks := func(peer string) bool { return peer != "" && peer < l.own.Server }
	orphaned := map[uint32]time.Time{}
	for _, p := range l.partitions {
		wants := slices.Contains(l.own.Desired, p)
		yields := outranks(wanter[p]) || !wants && (wanter[p] != "" || outranks(holder[p]))
		switch holds := slices.Contains(l.own.Leased, p); {
		case holds && yields:
			surplus = append(surplus, p)
		case holds || yields || holder[p] != "":
		case wants:
			acquired = append(acquired, p)
		case l.orphaned[p].IsZero():
			orphaned[p] = time.Now()
		default:
			if orphaned[p] = l.orphaned[p]; time.Since(orphaned[p]) > 2*l.interval {
				acquired = append(acquired, p)
			}
		}
	}
	if l.orphaned = orphaned; len(acquired) == 0 {
		return nil, surplus, false
	}
	if slices.ContainsFunc(append(l.feeders(pb.FeederHealth_FEEDER_IDLE), l.own), func(s *pb.FeederStatus) bool { return s.ReleasedIndex > index }) {
		return nil, surplus, true
	}
	l.update(func(s *pb.FeederStatus) { s.Leased = append(s.Leased, acquired...) })
	return acquired, surplus, false
}

func recordLowest(servers map[uint32]string, partitions []uint32, server string) {
	for _, p := range partitions {
		if old := servers[p]; old == "" || server < old {
			servers[p] = server
		}
	}
}

// release gives up a partition. index is the log index of this server's last commit.
func (l *leaseTable) release(partition uint32, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releasedAt = time.Now()
	l.update(func(s *pb.FeederStatus) {
		s.Leased, s.ReleasedIndex = slices.DeleteFunc(s.Leased, func(p uint32) bool { return p == partition }), max(s.ReleasedIndex, index)
	})
}

// resign releases all partitions at the end of a session.
func (l *leaseTable) resign(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releasedAt, l.orphaned = time.Now(), nil
	l.update(func(s *pb.FeederStatus) {
		s.Health, s.Desired, s.Leased, s.ReleasedIndex = pb.FeederHealth_FEEDER_IDLE, nil, nil, max(s.ReleasedIndex, index)
	})
}

// refresh records whether this server's consumers are backlogged. It also expires ReleasedIndex,
// the log index that a feeder must reach before it takes over released partitions, so that a feeder
// with a stuck view does not wait forever. That feeder's commits then fail, and it gives up the
// partitions.
func (l *leaseTable) refresh(backlogged bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.update(func(s *pb.FeederStatus) {
		if s.Backlogged = backlogged; time.Since(l.releasedAt) > 2*l.interval {
			s.ReleasedIndex = 0
		}
	})
}

// allBacklogged reports whether at least one of the given servers is alive and every live one is
// backlogged.
func (l *leaseTable) allBacklogged(servers []string) (all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range servers {
		s := l.own
		if id != s.Server {
			if !l.alive(l.peers[id]) {
				continue
			}
			s = l.peers[id].status
		}
		if all = s.Backlogged; !all {
			break
		}
	}
	return all
}
