package access

import (
	"fmt"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
)

// failureLimit is the attribute that says after how many wrong passwords in a row a user gets NOLOGIN.
const failureLimit = "failed_login_limit"

// CheckAttributes refuses values that an attribute with a meaning of its own cannot have.
func CheckAttributes(attributes map[string]string) error {
	if text, ok := attributes[failureLimit]; ok {
		if _, err := strconv.ParseUint(text, 10, 31); err != nil {
			return fmt.Errorf("attribute %s must be a number of failed logins, or 0 for no limit, not %q", failureLimit, text)
		}
	}
	if text, ok := attributes[connectionLimit]; ok {
		if _, err := strconv.ParseUint(text, 10, 31); err != nil {
			return fmt.Errorf("attribute %s must be a number of connections, not %q", connectionLimit, text)
		}
	}
	return nil
}

// FailureLimit returns after how many wrong passwords in a row a user is locked out: what it says itself, or else the nearest of its
// roles. It is 0 for no limit, and for who has no password or may not log in. find returns a role, nil for none.
func FailureLimit(find func(name string) *pb.User, user string) int {
	if u := find(user); u.GetScramVerifier() == "" || u.NoLogin {
		return 0
	}
	for _, role := range Reach(find, []string{user}, AnyMembership) {
		if text, ok := find(role).GetAttributes()[failureLimit]; ok {
			limit, _ := strconv.Atoi(text) // CheckAttributes has read it
			return limit
		}
	}
	return 0
}
