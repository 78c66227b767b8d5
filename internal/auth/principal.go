package auth

import (
	"maps"
	"slices"
	"strings"
)

// Principal is who has logged in, with what the way of logging in has added to what the
// cluster's state says of the user. It is not changed once it is made.
type Principal struct {
	// User is the name. The state has no role of that name where a provider vouches for it.
	User string `json:"user,omitempty"`
	// AccountID is the Account.ID that the user authenticated against, or "" if there is none. It
	// keeps a session of a dropped user from continuing as a new user of the same name.
	AccountID string `json:"-"`
	// External tells that a provider or a token vouches for the user. A role of the state
	// that has the same name gives such a user nothing.
	External bool `json:"external,omitempty"`
	// Trusted tells that the user may do everything without being one of the state: who proved
	// the cluster secret, took the emergency way in, or is on the machine of a demo without users.
	Trusted bool `json:"trusted,omitempty"`
	// Token tells that the login is by a token that somebody has made. It changes no password and
	// makes no link: these would outlive it.
	Token bool `json:"token,omitempty"`
	// Roles are those that the user has for this login alone: by groups, or by a token.
	Roles []string `json:"roles,omitempty"`
	// Attributes are what policies may ask of the user; they go before those of the state.
	Attributes map[string]string `json:"attributes,omitempty"`
	// Filters are conditions in SQL by the name of their table. Rows must fulfil them
	// beside all policies, also for administrators.
	Filters map[string]string `json:"filters,omitempty"`
}

// Chosen tells that the login is by a token whose roles and filters an administrator has chosen. Filters of other
// tokens are written by the very user whom they restrict.
func (p *Principal) Chosen() bool {
	return p.Token && p.External && strings.HasPrefix(p.User, tokenPrefix)
}

// Equal tells whether two principals are the same in all.
func (p *Principal) Equal(q *Principal) bool {
	return p.User == q.User && p.External == q.External && p.Trusted == q.Trusted && p.Token == q.Token && slices.Equal(p.Roles, q.Roles) &&
		maps.Equal(p.Attributes, q.Attributes) && maps.Equal(p.Filters, q.Filters)
}
