package authapi

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/security/auth"
)

// sessionRoutes returns the login and logout routes. A session cookie lets the web console
// authenticate without storing the password.
func (h *Handlers) sessionRoutes() []httpapi.Route {
	const path = "/v1/session"
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    path,
			Summary: "Get the current user",
			Out:     sessionInfo{},
			Handle:  func(r *http.Request) (any, error) { return sessionOf(r), nil },
		},
		{
			Method:   "POST",
			Path:     path,
			Summary:  "Log in with basic authentication and receive a session cookie",
			Out:      sessionInfo{},
			ReadOnly: true,
			Raw:      h.login,
		},
		{Method: "DELETE", Path: path, Summary: "Log out and clear the session cookie", Out: sessionInfo{}, Public: true, Raw: h.logout},
		{Method: "GET", Path: "/v1/login", Summary: "List the login methods available to browsers", Out: loginMethods{}, Public: true, Handle: h.loginMethods},
		{
			Method:    "GET",
			Path:      "/v1/login/oidc",
			Summary:   "Redirect a browser to the identity provider",
			Public:    true,
			Redirects: true,
			Raw:       loginStep(h.Gate.RedirectToIssuer),
			Params:    [][2]string{{"next", "console page to return to"}},
		},
		{
			Method:    "GET",
			Path:      auth.CallbackPath,
			Summary:   "Handle the callback from the identity provider",
			Public:    true,
			Redirects: true,
			Raw:       loginStep(h.Gate.HandleOIDCCallback),
			Params:    [][2]string{{"code", "authorization code from the provider"}, {"state", "state value that was sent to the provider"}},
		},
	}
}

// sessionInfo identifies the caller.
type sessionInfo struct {
	User  string `json:"user"` // the caller's user name; "" if not logged in
	Admin bool   `json:"admin"`
	// Password is false if the request has no credentials, as with passwordless access from
	// localhost.
	Password bool `json:"password"`
}

func sessionOf(r *http.Request) sessionInfo {
	return sessionInfo{auth.User(r.Context()), auth.IsAdmin(r.Context()), r.Header.Get("Authorization") != ""}
}

func (h *Handlers) login(w http.ResponseWriter, r *http.Request) {
	if err := h.Gate.StartSession(w, r); err != nil {
		httpapi.WriteError(w, loginError(err))
		return
	}
	httpapi.WriteJSON(w, http.StatusOK, sessionOf(r), h.Log)
}

func (h *Handlers) logout(w http.ResponseWriter, r *http.Request) {
	auth.ClearSession(w, r)
	httpapi.WriteJSON(w, http.StatusOK, sessionInfo{}, h.Log)
}

// loginMethods lists the login methods other than passwords.
type loginMethods struct {
	OIDC bool `json:"oidc"`
}

func (h *Handlers) loginMethods(*http.Request) (any, error) {
	return loginMethods{h.Gate.HasIssuer()}, nil
}

// loginStep adapts a step of the OIDC flow to a handler.
func loginStep(step func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if err := step(w, r); err != nil {
			httpapi.WriteError(w, loginError(err))
		}
	}
}

func loginError(err error) error { return api.Errorf(auth.StatusOf(err), "%v", err) }
