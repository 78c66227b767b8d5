package resource

import (
	"cmp"
	"iter"
	"strings"
)

// ApplicationPrefix starts the user name of an application token, which is app:ROLE:SUBJECT. A role's
// name has no colon, so no subject yields a user of another role or login method.
const ApplicationPrefix = "app:"

// application returns "app:ROLE" for the user of an application token, and "" for any other user. The holder of a
// signing key can name any number of subjects, so a limit that protects the process must also apply to their application.
func application(user string) string {
	rest, signed := strings.CutPrefix(user, ApplicationPrefix)
	role, _, hasSubject := strings.Cut(rest, ":")
	if !signed || !hasSubject {
		return ""
	}
	return user[:len(ApplicationPrefix)+len(role)]
}

// groupOf returns the name under which a user competes with unrelated users: its application, or else its own name.
func groupOf(user string) string { return cmp.Or(application(user), user) }

// userAndApplication yields the names for which a user's usage counts.
func userAndApplication(user string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if app := application(user); yield(user) && app != "" {
			yield(app)
		}
	}
}
