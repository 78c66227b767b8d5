package assign

import "slices"

// balance moves replicas from the fullest server to the emptiest until the servers' replica counts
// for this group of segments differ by at most one, where constraints allow. If the replicas do not
// divide evenly, the remainder goes to the servers with the least total load. It terminates because
// each move either reduces the sum of squared counts, or leaves that sum unchanged and reduces the
// sum of squared loads.
func (g *group) balance() {
	order := slices.DeleteFunc(slices.Clone(g.members), func(s int32) bool { return !g.c.servers[s].alive })
	if len(order) < 2 {
		return
	}
	e := balancingPass{group: g, order: order}
	for _, s := range order {
		e.slack += g.loadOf(s)
	}
	e.slack = max(e.slack, 0) / (int64(len(order)) * slackDivisor)
	e.sort()
	if !e.improves(order[len(order)-1], order[0], 1) {
		return
	}
	e.on = make([][]int32, len(g.count))
	for i := range g.items {
		if !g.items[i].fixed {
			for _, s := range g.items[i].servers {
				e.on[s] = append(e.on[s], int32(i))
			}
		}
	}
	e.run()
	for i := range g.items {
		if it := &g.items[i]; it.postponed && e.shouldMove(it) {
			g.later++
		}
	}
}

// shouldMove reports whether moving one of the item's replicas to the least loaded server would
// make the replica counts more even.
func (e *balancingPass) shouldMove(it *item) bool {
	to := e.order[0]
	return e.canAccept(to, it) && slices.ContainsFunc(it.servers, func(from int32) bool { return e.count[from] >= e.count[to]+2 && e.allows(it, to, from) })
}

// slackDivisor sets the tolerated load difference between servers to 1/20 of the mean.
const slackDivisor = 20

// balancingPass is the state of one call to balance.
type balancingPass struct {
	*group
	order []int32   // servers, least loaded first
	on    [][]int32 // for each server, the indexes in items of its movable replicas
	slack int64
}

func (e *balancingPass) sort() {
	slices.SortFunc(e.order, func(a, b int32) int {
		if e.less(a, b) {
			return -1
		}
		return 1
	})
}

// resort restores the sort order after the load of one server has changed.
func (e *balancingPass) resort(server int32) {
	i := slices.Index(e.order, server)
	for ; i > 0 && e.less(e.order[i], e.order[i-1]); i-- {
		e.order[i], e.order[i-1] = e.order[i-1], e.order[i]
	}
	for ; i < len(e.order)-1 && e.less(e.order[i+1], e.order[i]); i++ {
		e.order[i], e.order[i+1] = e.order[i+1], e.order[i]
	}
}

// improves reports whether moving a replica between two servers evens out their replica counts or,
// if the counts differ by one, their total load. weight is the load that the replica adds to a
// server.
func (e *balancingPass) improves(from, to int32, weight int64) bool {
	switch d := e.count[from] - e.count[to]; {
	case d >= 2:
		return true
	case d == 1:
		return e.loadOf(from)-e.loadOf(to) > weight+e.slack
	}
	return false
}

func (e *balancingPass) run() {
	stuck := map[int32]bool{}
	for top := len(e.order) - 1; top > 0; {
		from := e.order[top]
		if stuck[from] || !e.moveOne(from) {
			stuck[from] = true
			top--
			continue
		}
		top = len(e.order) - 1
	}
}

// moveOne moves one replica to the emptiest eligible server, and reports whether it could.
func (e *balancingPass) moveOne(from int32) bool {
	for _, to := range e.order {
		if to == from || !e.improves(from, to, 1) {
			return false
		}
		for at, i := range e.on[from] {
			it := &e.items[i]
			if !e.improves(from, to, it.weight) || !e.allows(it, to, from) || !e.canAccept(to, it) {
				continue
			}
			e.on[from] = slices.Delete(e.on[from], at, at+1)
			e.on[to] = append(e.on[to], i)
			it.servers[slices.Index(it.servers, from)] = to
			e.count[from]--
			e.count[to]++
			e.unload(from, it)
			e.load(to, it)
			e.resort(from)
			e.resort(to)
			return true
		}
	}
	return false
}
