package access

import (
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
)

// connectionLimit is the attribute that stores a role's CONNECTION LIMIT.
const connectionLimit = "connection_limit"

// ConnectionLimit returns how many connections a role may have to one broker, or -1 for no limit.
// As in PostgreSQL, the limit is not inherited. u may be nil.
func ConnectionLimit(u *pb.User) int {
	limit, err := strconv.Atoi(u.GetAttributes()[connectionLimit])
	if err != nil {
		return -1
	}
	return limit
}

// SetConnectionLimit sets the limit of a role. A negative limit removes it.
func SetConnectionLimit(u *pb.User, limit int) {
	setAttribute(u, connectionLimit, strconv.Itoa(limit))
	if limit < 0 {
		delete(u.Attributes, connectionLimit)
	}
}

// policyAttributes returns the attributes that only administrators may change.
func policyAttributes(u *pb.User) map[string]string {
	out := UserAttributes(u)
	delete(out, connectionLimit)
	return out
}
