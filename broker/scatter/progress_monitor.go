package scatter

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// progressInterval is how often the broker asks each server for its progress. A server reports a
	// replica that is 1.2 s behind, so the broker leaves the replica before it reaches maxSilentStaleness.
	progressInterval = 500 * time.Millisecond
	// progressWait is how long a round waits for responses. Later ones count in the next round.
	progressWait = 100 * time.Millisecond
	// progressTimeout limits one request, and the age of a report that still describes the leader.
	progressTimeout = 5 * time.Second
)

// progressMonitor holds what the servers have last reported about their progress. The broker asks
// them in the background, so that choosing a current replica costs a query no round trip.
type progressMonitor struct {
	mu      sync.Mutex // guards the fields below
	reports map[string]progressReport
	asking  map[string]bool // instances with a request in flight
	// fed holds, for each table that feeders ingest, the time as of which each stream partition is current.
	fed map[uint32]map[uint32]time.Time
	// backlogged holds the result of Scatter.Backlogged by table ID.
	backlogged map[uint32]bool
}

type progressReport struct {
	*pb.ProgressResponse
	asked time.Time
}

// MonitorProgress polls the servers for their progress until ctx ends. Without it, routing ignores
// stream positions, and LastActive knows nothing.
func (s *Scatter) MonitorProgress(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	for {
		st, next := s.view.State(), time.Now().Add(progressInterval)
		s.pollServers(ctx, st, &requests)
		s.fleet.RankReplicas(s.progress.update(st))
		if !retry.Sleep(ctx, time.Until(next)) {
			return
		}
	}
}

// pollServers asks each server that has answered its previous request, and waits up to progressWait.
func (s *Scatter) pollServers(ctx context.Context, st *clusterview.State, requests *sync.WaitGroup) {
	pending, done := 0, make(chan struct{}, len(st.Instances))
	for id, inst := range st.Instances {
		if inst.Role != pb.Role_ROLE_SERVER || !s.progress.beginRequest(id) {
			continue
		}
		pending++
		report := progressReport{asked: time.Now()}
		safego.Go(requests, func() error {
			srv, err := s.servers.Server(st, id)
			if err == nil {
				ctx, cancel := context.WithTimeout(ctx, progressTimeout)
				defer cancel()
				report.ProgressResponse, err = srv.Progress(ctx)
			}
			return err
		}, func(err error) {
			s.progress.endRequest(id, report, err)
			done <- struct{}{}
		})
	}
	limit := time.NewTimer(progressWait)
	defer limit.Stop()
	for range pending {
		select {
		case <-done:
		case <-limit.C:
			return
		}
	}
}

// beginRequest returns false if a request to the instance is already in flight.
func (m *progressMonitor) beginRequest(instance string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.asking == nil {
		m.asking, m.reports = map[string]bool{}, map[string]progressReport{}
	}
	busy := m.asking[instance]
	m.asking[instance] = true
	return !busy
}

// endRequest stores a report. After an error it keeps the previous one, so that a lagging server does
// not pass for a current one by failing to answer.
func (m *progressMonitor) endRequest(instance string, report progressReport, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.asking, instance)
	if err == nil {
		m.reports[instance] = report
	}
}

// currentAt returns the time as of which a partition in the report is current.
func (r progressReport) currentAt(p *pb.PartitionProgress) time.Time {
	return r.asked.Add(-time.Duration(p.StalenessMillis) * time.Millisecond)
}

// update evaluates the reports, and returns the ranks of the replicas that have fallen behind.
func (m *progressMonitor) update(st *clusterview.State) routing.ReplicaRanks {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.reports, func(id string, _ progressReport) bool { return st.Instances[id] == nil })
	m.updateFed(st)
	lagging := m.laggingReplicas()
	m.updateBacklogged(st, lagging)
	return rankReplicas(lagging)
}

// laggingReplica is a replica of a partition that has fallen behind its stream or its commits.
type laggingReplica struct {
	instance  string
	rows      uint64
	currentAt time.Time
}

// overtakes reports whether r has more rows than other, or knows for much longer that it lacks none.
// Small differences in time do not count, so that queries stay where they are while a stream is down.
func (r laggingReplica) overtakes(other laggingReplica) bool {
	return r.rows > other.rows || r.rows == other.rows && r.currentAt.Sub(other.currentAt) > maxSilentStaleness
}

func (r laggingReplica) isOvertaken(others []laggingReplica) bool {
	return slices.ContainsFunc(others, func(other laggingReplica) bool { return other.overtakes(r) })
}

// laggingReplicas lists the lagging replicas of each partition. The caller holds m.mu.
func (m *progressMonitor) laggingReplicas() map[partitionKey][]laggingReplica {
	lagging := map[partitionKey][]laggingReplica{}
	for instance, report := range m.reports {
		for _, p := range report.Lagging {
			key := partitionKey{p.TableId, p.Partition}
			lagging[key] = append(lagging[key], laggingReplica{instance, p.Rows, report.currentAt(p)})
		}
	}
	return lagging
}

// updateBacklogged recomputes m.backlogged. If a write partition has no current replica, it removes the most advanced
// ones from lagging, so that queries prefer them even to a starting server. The caller holds m.mu.
func (m *progressMonitor) updateBacklogged(st *clusterview.State, lagging map[partitionKey][]laggingReplica) {
	m.backlogged = map[uint32]bool{}
	for key, replicas := range lagging {
		if !schema.IsWritePartition(key.partition) {
			continue
		}
		behind, current := false, false
		for _, id := range clusterstate.Serving(st.Tables[key.table].Bucket(schema.BucketOfPartition(key.partition)).Segment()) {
			// A silent server must not hold up writers, and a starting one may have no consumer that could report a lag.
			if time.Since(m.reports[id].asked) > progressTimeout || st.Instances[id].GetStarting() {
				continue
			}
			lags := slices.ContainsFunc(replicas, func(r laggingReplica) bool { return r.instance == id })
			behind, current = behind || lags, current || !lags
		}
		if !current {
			m.backlogged[key.table] = m.backlogged[key.table] || behind
			lagging[key] = slices.DeleteFunc(slices.Clone(replicas), func(r laggingReplica) bool { return !r.isOvertaken(replicas) })
		}
	}
}

// Backlogged reports whether all replicas of one of a table's buckets have fallen behind its commits, so that
// queries on the table have to wait. The result changes every progressInterval.
func (s *Scatter) Backlogged(table uint32) bool {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return s.progress.backlogged[table]
}

// rankReplicas compares the lagging replicas of each partition.
func rankReplicas(lagging map[partitionKey][]laggingReplica) routing.ReplicaRanks {
	ranks := routing.ReplicaRanks{}
	for key, replicas := range lagging {
		if ranks[key.table] == nil {
			ranks[key.table] = map[routing.Replica]routing.HealthRank{}
		}
		for _, r := range replicas {
			rank := routing.Lagging
			if r.isOvertaken(replicas) {
				rank = routing.Overtaken
			}
			ranks[key.table][routing.Replica{Instance: r.instance, Partition: key.partition}] = rank
		}
	}
	return ranks
}

// updateFed recomputes m.fed. A partition that no server reads keeps its time, and so grows stale
// until a feeder takes over. The caller holds m.mu.
func (m *progressMonitor) updateFed(st *clusterview.State) {
	fed := map[uint32]map[uint32]time.Time{}
	for id, t := range st.Tables {
		if t.Def != nil && t.Def.Source() == schema.SourceStreamAndSQL {
			fed[id] = map[uint32]time.Time{}
			maps.Copy(fed[id], m.fed[id])
		}
	}
	active := map[partitionKey]bool{}
	for _, report := range m.reports {
		for _, p := range report.Fed {
			if times := fed[p.TableId]; times != nil {
				active[partitionKey{p.TableId, p.Partition}] = true
				if at := report.currentAt(p); at.After(times[p.Partition]) {
					times[p.Partition] = at
				}
			}
		}
	}
	for id, times := range fed {
		for _, at := range st.Tables[id].StreamState().GetStreamPositions() {
			active[partitionKey{id, at.Partition}] = !at.Done
			if times[at.Partition].IsZero() {
				times[at.Partition] = time.Now()
			}
		}
		maps.DeleteFunc(times, func(partition uint32, _ time.Time) bool { return !active[partitionKey{id, partition}] })
	}
	m.fed = fed
}

// feederStaleness returns how far the commits of a table's feeders are behind its stream.
func (m *progressMonitor) feederStaleness(table uint32) (staleness time.Duration) {
	m.mu.Lock()
	times := m.fed[table]
	m.mu.Unlock()
	now := time.Now()
	for _, at := range times {
		staleness = max(staleness, now.Sub(at))
	}
	return staleness
}

// LastActive implements leaf.Runner.
func (r *runner) LastActive() (last time.Time) {
	m := &r.s.progress
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, report := range m.reports {
		millis, ok := report.ActiveWithinMillis[r.opt.QueryID]
		if at := report.asked.Add(-time.Duration(millis) * time.Millisecond); ok && at.After(last) {
			last = at
		}
	}
	return last
}

// ConfirmNoLeader reports whether the servers confirm that the controllers have no leader: a majority
// of them cannot reach one, and none can. A minority may merely be cut off together with this broker.
// index is the highest log index that these servers have applied.
func (s *Scatter) ConfirmNoLeader() (index uint64, confirmed bool) {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	servers, witnesses := 0, 0
	for id, inst := range s.view.State().Instances {
		if inst.Role != pb.Role_ROLE_SERVER || inst.Removed {
			continue
		}
		servers++
		switch report := s.progress.reports[id]; {
		case time.Since(report.asked) > progressTimeout:
		case report.HasLeader:
			return 0, false
		default:
			witnesses, index = witnesses+1, max(index, report.AppliedIndex)
		}
	}
	return index, 2*witnesses > servers
}
