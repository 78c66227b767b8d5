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
	p := balancingPass{group: g, order: order}
	for _, s := range order {
		p.slack += g.loadOf(s)
	}
	p.slack = max(p.slack, 0) / (int64(len(order)) * slackDivisor)
	p.sort()
	if !p.improves(order[len(order)-1], order[0], 1) {
		return
	}
	p.on = make([][]int32, len(g.count))
	for i := range g.items {
		if !g.items[i].fixed {
			for _, s := range g.items[i].servers {
				p.on[s] = append(p.on[s], int32(i))
			}
		}
	}
	p.run()
	for i := range g.items {
		if it := &g.items[i]; it.postponed && p.shouldMove(it) {
			g.later++
		}
	}
}

// shouldMove reports whether moving one of the item's replicas to the least loaded server would
// make the replica counts more even.
func (p *balancingPass) shouldMove(it *item) bool {
	to := p.order[0]
	return p.canAccept(to, it) && slices.ContainsFunc(it.servers, func(from int32) bool { return p.count[from] >= p.count[to]+2 && p.allows(it, to, from) })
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

func (p *balancingPass) sort() {
	slices.SortFunc(p.order, func(a, b int32) int {
		if p.less(a, b) {
			return -1
		}
		return 1
	})
}

// resort restores the sort order after the load of one server has changed.
func (p *balancingPass) resort(server int32) {
	i := slices.Index(p.order, server)
	for ; i > 0 && p.less(p.order[i], p.order[i-1]); i-- {
		p.order[i], p.order[i-1] = p.order[i-1], p.order[i]
	}
	for ; i < len(p.order)-1 && p.less(p.order[i+1], p.order[i]); i++ {
		p.order[i], p.order[i+1] = p.order[i+1], p.order[i]
	}
}

// improves reports whether moving a replica between two servers evens out their replica counts or,
// if the counts differ by one, their total load. weight is the load that the replica adds to a
// server.
func (p *balancingPass) improves(from, to int32, weight int64) bool {
	switch d := p.count[from] - p.count[to]; {
	case d >= 2:
		return true
	case d == 1:
		return p.loadOf(from)-p.loadOf(to) > weight+p.slack
	}
	return false
}

func (p *balancingPass) run() {
	stuck := map[int32]bool{}
	for top := len(p.order) - 1; top > 0; {
		from := p.order[top]
		if stuck[from] || !p.moveOne(from) {
			stuck[from] = true
			top--
			continue
		}
		top = len(p.order) - 1
	}
}

// moveOne moves one replica to the emptiest eligible server, and reports whether it could.
func (p *balancingPass) moveOne(from int32) bool {
	for _, to := range p.order {
		if to == from || !p.improves(from, to, 1) {
			return false
		}
		for at, i := range p.on[from] {
			it := &p.items[i]
			if !p.improves(from, to, it.weight) || !p.allows(it, to, from) || !p.canAccept(to, it) {
				continue
			}
			p.on[from] = slices.Delete(p.on[from], at, at+1)
			p.on[to] = append(p.on[to], i)
			it.servers[slices.Index(it.servers, from)] = to
			p.count[from]--
			p.count[to]++
			p.unload(from, it)
			p.load(to, it)
			p.resort(from)
			p.resort(to)
			return true
		}
	}
	return false
}
