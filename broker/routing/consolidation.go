package routing

import (
	"cmp"
	"slices"
)

const (
	// maxSmallRows is the number of sealed rows up to which a scan is small. A simple aggregation of that
	// many rows takes about as much CPU time as a few requests do.
	maxSmallRows = 500_000
	// maxSmallSegments bounds the time to route a small scan, because its route is not cached.
	maxSmallSegments = 64
)

// canConsolidate reports whether a scan of the given size is small, and free to choose among servers.
func (t *routingTables) canConsolidate(segments int, rows int64) bool {
	return segments > 1 && segments <= maxSmallSegments && rows <= maxSmallRows && len(t.ranks) > 1 && t.colocated == nil
}

// consolidate removes servers from the routing table at, by moving their segments to eligible replicas on
// its other servers. It tries the busiest servers first, which balances the load across queries. loadOf may
// be nil.
//
// Unsealed segments never move, because another replica may have consumed fewer rows.
func (rs *replicaSelector) consolidate(at []int32, loadOf func(instance string) float64) {
	type candidate struct {
		server int32
		load   float64
	}
	candidates, assigned := make([]candidate, 0, maxSmallSegments), rs.load
	defer clear(assigned)
	for _, s := range at {
		if s < 0 {
			continue
		}
		if assigned[s]++; assigned[s] == 1 && !slices.Contains(at[rs.sealed:], s) {
			c := candidate{server: s}
			if loadOf != nil {
				c.load = loadOf(rs.tables.listing.servers[s])
			}
			candidates = append(candidates, c)
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.load, a.load) })
	for _, c := range candidates {
		rs.vacate(at, c.server, assigned)
	}
}

// vacate moves all segments of a server to other servers in at, or none if one of them has no replica there.
// assigned holds the number of segments that at gives to each server.
func (rs *replicaSelector) vacate(at []int32, server int32, assigned []int64) {
	canTakeOver := func(s int32) bool { return s != server && assigned[s] > 0 }
	for i, s := range at {
		if s == server && !slices.ContainsFunc(rs.eligible[i], canTakeOver) {
			return
		}
	}
	for i, s := range at {
		if s == server {
			at[i] = rs.eligible[i][slices.IndexFunc(rs.eligible[i], canTakeOver)]
			assigned[at[i]]++
		}
	}
	assigned[server] = 0
}
