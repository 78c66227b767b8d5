package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"

	"github.com/alluviumdb/alluvium/internal/resource"
)

type linkUserKey struct{}

// AdmitLink makes a request whose share link has been verified count toward the limits that logged-in requests have. It
// grants no privileges. viewer is the principal whose privileges the link uses, and link distinguishes its links. AdmitLink
// returns false if there is no room for the connection.
//
// A user's links are limited like an application with one subject for each link. Their viewers can therefore hold up neither
// the links of other users nor the user's own sessions.
func AdmitLink(r *http.Request, viewer *Principal, link string) (*http.Request, bool) {
	owner := connectionOwner{user: viewer.User, role: viewer.SigningRole()}
	if owner.role == "" {
		owner.role = "links of " + url.QueryEscape(viewer.User) // must have no colon
		// The name appears in logs, and link can contain the values of filters.
		owner.user = fmt.Sprintf("%s%s:%.8x", resource.ApplicationPrefix, owner.role, sha256.Sum256([]byte(link)))
	}
	// Keep-alive stays off, because the idle connections of a popular link's viewers would use up its share.
	if pc, ok := r.Context().Value(pendingConnKey{}).(*pendingConn); ok && !pc.admit(owner) {
		return r, false
	}
	return r.WithContext(context.WithValue(r.Context(), linkUserKey{}, owner.user)), true
}

// ResourceUser returns the name whose shares of memory, CPU time and slots a request uses. It is "" for a request with
// neither a login nor a share link. It must never decide about privileges.
func ResourceUser(ctx context.Context) string {
	if user, ok := ctx.Value(linkUserKey{}).(string); ok {
		return user
	}
	return User(ctx)
}
