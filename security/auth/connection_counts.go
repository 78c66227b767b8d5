package auth

import (
	"container/list"
	"slices"
)

const (
	// memoryPerConnection is how much memory the process must have for each authenticated connection to a
	// listener. A connection with a request in progress takes about 100 KiB, which is not charged.
	memoryPerConnection = 1 << 20
	// maxUserConnections caps one user's connections to a listener, however much memory the process has.
	maxUserConnections = 1000
	// fewConnections is how many connections a group can open even while displaced requests are slow to end.
	fewConnections = 8
)

// connectionOwner identifies whose share a connection uses. The zero value is an administrator, who has no limit.
type connectionOwner struct {
	user string
	role string // see Principal.SigningRole
}

// group returns the application of the owner, or else the user. A signing key can name any number of users, so
// they count as one against other users.
func (o connectionOwner) group() connectionOwner {
	if o.role != "" {
		o.user = ""
	}
	return o
}

// connectionCounts limits the authenticated connections of a listener. Once the limit is reached, a new connection
// displaces an idle one, or one of an owner who has more. Neither idle connections nor a few busy users lock anyone out.
type connectionCounts struct {
	limit           int
	open            list.List // the *countedConn values, oldest first
	byUser, byGroup map[connectionOwner]int
}

// countedConn is the entry of a connection in a connectionCounts.
type countedConn struct {
	conn      *pendingConn
	owner     connectionOwner
	at        *list.Element
	displaced bool
}

// newConnectionCounts returns the counts for a process that has the given memory and may open the given number of files.
func newConnectionCounts(memoryBytes, files int64) *connectionCounts {
	return &connectionCounts{
		limit: int(min(memoryBytes/memoryPerConnection, files/4)), byUser: map[connectionOwner]int{}, byGroup: map[connectionOwner]int{},
	}
}

// take counts a connection, or returns a nil entry if there is no room. The caller must interrupt displaced, if it is not nil.
// That connection counts until it is released, because its request keeps memory until then.
func (c *connectionCounts) take(conn *pendingConn, o connectionOwner) (entry *countedConn, displaced *pendingConn) {
	overfull := c.open.Len() > c.limit+c.limit/8
	if c.byUser[o] >= min(c.limit/2, maxUserConnections) || overfull && c.byGroup[o.group()] >= fewConnections {
		return nil, nil
	}
	if c.open.Len() >= c.limit {
		victim := c.victim(o)
		if victim == nil {
			return nil, nil
		}
		victim.displaced, displaced = true, victim.conn
	}
	entry = &countedConn{conn: conn, owner: o}
	entry.at = c.open.PushBack(entry)
	c.add(o, 1)
	return entry, displaced
}

// victim returns the connection to close so that o can open another, or nil. It prefers idle connections, because their
// clients can reconnect without losing a request. Among equals, it picks the oldest connection of the owner with the most.
func (c *connectionCounts) victim(o connectionOwner) (victim *countedConn) {
	var highest [3]int
	for e := c.open.Front(); e != nil; e = e.Next() {
		other := e.Value.(*countedConn)
		idle, inGroup, ofUser := 0, c.byGroup[other.owner.group()], c.byUser[other.owner]
		if other.conn.isIdle() {
			idle = 1
		}
		lead := inGroup - c.byGroup[o.group()]
		if other.owner.group() == o.group() {
			lead = ofUser - c.byUser[o]
		}
		// A request in progress is not interrupted if its owner would then have fewer connections than o.
		if rank := [3]int{idle, inGroup, ofUser}; !other.displaced && (idle == 1 || lead > 1) && slices.Compare(rank[:], highest[:]) > 0 {
			victim, highest = other, rank
		}
	}
	return victim
}

// release undoes take.
func (c *connectionCounts) release(entry *countedConn) {
	c.open.Remove(entry.at)
	c.add(entry.owner, -1)
}

func (c *connectionCounts) add(o connectionOwner, n int) {
	if c.byUser[o] += n; c.byUser[o] == 0 {
		delete(c.byUser, o)
	}
	if c.byGroup[o.group()] += n; c.byGroup[o.group()] == 0 {
		delete(c.byGroup, o.group())
	}
}
