// Package authapi serves the endpoints for users, roles, signing keys, policies and login sessions.
package authapi

import (
	"log/slog"
	"slices"

	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Handlers implements this package's routes.
// Set its exported fields before use; options are documented in controller.Config.
type Handlers struct {
	Cluster *proposer.Proposer
	Authz   *authz.Authorizer

	Log  *slog.Logger
	Gate *auth.Gate
}

// Routes returns the routes of this package.
func (h *Handlers) Routes() []httpapi.Route {
	return slices.Concat(
		h.userRoutes(),
		h.roleRoutes(),
		h.signingKeyRoutes(),
		h.sessionRoutes(),
	)
}
