package authapi

import (
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

func (h *Handlers) signingKeyRoutes() []httpapi.Route {
	const all = "/v1/roles/{role}/signingKeys"
	const one = all + "/{name}"
	return []httpapi.Route{
		{Method: "GET", Path: all, Summary: "List the names of a role's signing keys",
			Needs: access.Administer, Out: signingKeyList{}, Handle: h.listSigningKeys},
		{Method: "POST", Path: one, Summary: "Create a key with which an application signs tokens for a role. Only this response contains the secret",
			Needs: access.Administer, Out: createdSigningKey{}, Handle: h.createSigningKey},
		{Method: "DELETE", Path: one, Summary: "Revoke a signing key and all tokens that it signed",
			Needs: access.Administer, Out: rest.Change{}, Handle: h.revokeSigningKey},
	}
}

type signingKeyList struct {
	Names []string `json:"names"`
}

type createdSigningKey struct {
	ID     string `json:"kid"`
	Secret string `json:"secret"`
}

// storedRole returns the role in the request's path.
func (h *Handlers) storedRole(r *http.Request) (*pb.User, error) {
	name := r.PathValue("role")
	if access.Predefined(name) {
		return nil, apierr.Invalid("predefined role %q cannot have signing keys", name)
	}
	if u := h.Cluster.State().User(name); u != nil {
		return u, nil
	}
	return nil, apierr.NotFound("role %q does not exist", name)
}

func (h *Handlers) listSigningKeys(r *http.Request) (any, error) {
	u, err := h.storedRole(r)
	if err != nil {
		return nil, err
	}
	return signingKeyList{access.SigningKeyNames(u)}, nil
}

func (h *Handlers) createSigningKey(r *http.Request) (any, error) {
	if auth.PrincipalOf(r.Context()).Token { // the key would outlive the token
		return nil, api.Errorf(http.StatusForbidden, "cannot create a signing key when authenticated with a token")
	}
	old, err := h.storedRole(r)
	if err != nil {
		return nil, err
	}
	if err := access.CheckSigningRoles(h.Cluster.State().User, old.Name); err != nil {
		return nil, apierr.Invalid("cannot create a signing key: %v", err)
	}
	next, name := proto.CloneOf(old), r.PathValue("name")
	if slices.Contains(access.SigningKeyNames(old), name) {
		return nil, apierr.Conflict("role %q already has a signing key %q", old.Name, name)
	}
	key, err := access.AddSigningKey(next, name)
	if err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	if _, err := h.Cluster.Propose(r.Context(), access.PutRole(old, next)); err != nil {
		return nil, err
	}
	h.Log.Info("signing key created", "for", old.Name, "name", name, "by", auth.User(r.Context()))
	return createdSigningKey{ID: key.ID(), Secret: h.Gate.SigningSecret(key)}, nil
}

func (h *Handlers) revokeSigningKey(r *http.Request) (any, error) {
	old, err := h.storedRole(r)
	if err != nil {
		return nil, err
	}
	next, name := proto.CloneOf(old), r.PathValue("name")
	if !slices.Contains(access.SigningKeyNames(old), name) {
		return nil, apierr.NotFound("role %q has no signing key %q", old.Name, name)
	}
	access.RemoveSigningKey(next, name)
	if _, err := h.Cluster.Propose(r.Context(), access.PutRole(old, next)); err != nil {
		return nil, err
	}
	h.Log.Info("signing key revoked", "for", old.Name, "name", name, "by", auth.User(r.Context()))
	return httpapi.Changed("Signing key "+name+" of role "+old.Name+" has been revoked", nil), nil
}
