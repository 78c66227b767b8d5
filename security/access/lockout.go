package access

import (
	"fmt"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
)

// failureLimit is the role attribute that stores the number of consecutive failed logins after
// which the role is set to NOLOGIN.
const failureLimit = "failed_login_limit"

// CheckAttributes validates the values of built-in attributes.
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

// FailureLimit returns how many consecutive failed logins lock a user out, taken from the user or
// its nearest role with a limit. It returns 0 if there is no limit or the user cannot log in by
// password. find returns nil for an unknown role.
func FailureLimit(find func(name string) *pb.User, user string) int {
	if u := find(user); u.GetScramVerifier() == "" || u.NoLogin {
		return 0
	}
	for _, role := range Reach(find, []string{user}, AnyMembership) {
		if text, ok := find(role).GetAttributes()[failureLimit]; ok {
			limit, _ := strconv.Atoi(text) // validated by CheckAttributes
			return limit
		}
	}
	return 0
}
