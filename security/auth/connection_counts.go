package auth

import "github.com/alluviumdb/alluvium/internal/resource"

const (
	// memoryPerConnection is how much memory the process must have for each authenticated connection to a
	// listener. A connection with a request in progress takes about 100 KiB, which is not charged.
	memoryPerConnection = 1 << 20
	// maxUserConnections limits one user's connections to a listener on a large machine.
	maxUserConnections = 1000
)

// connectionOwner identifies whose share a connection uses. The zero value is an administrator, who has no limit.
type connectionOwner struct {
	user string
	role string // see Principal.SigningRole
}

// connectionCounts divides the authenticated connections of a listener among users, by resource.FairShare. A signing
// key can name any number of users, so these users divide the one share of the key's role.
type connectionCounts struct {
	limit, total   int64
	byUser, byRole map[string]int64
}

// newConnectionCounts returns the counts for a process that has the given memory and may open the given number of files.
func newConnectionCounts(memoryBytes, files int64) connectionCounts {
	return connectionCounts{limit: min(memoryBytes/memoryPerConnection, files/4), byUser: map[string]int64{}, byRole: map[string]int64{}}
}

// take counts a connection of o, unless that would exceed o's share.
func (c *connectionCounts) take(o connectionOwner) bool {
	limit, used, own := c.limit, c.total, c.byUser[o.user]
	if o.role != "" {
		used = c.byRole[o.role]
		limit = resource.FairShare(limit, c.total-used)
	}
	if own >= min(resource.FairShare(limit, used-own), c.limit/2, maxUserConnections) {
		return false
	}
	c.add(o, 1)
	return true
}

// release undoes take.
func (c *connectionCounts) release(o connectionOwner) { c.add(o, -1) }

func (c *connectionCounts) add(o connectionOwner, n int64) {
	c.total += n
	if c.byUser[o.user] += n; c.byUser[o.user] == 0 {
		delete(c.byUser, o.user)
	}
	if c.byRole[o.role] += n; c.byRole[o.role] == 0 {
		delete(c.byRole, o.role)
	}
}
