package controller

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// sessionRoutes let a web page log in once instead of keeping a password.
func (h *authapiService) sessionRoutes() []route {
	const path = "/v1/session"
	return []route{
		{method: "GET", path: path, summary: "Get the current user", out: sessionInfo{}, handle: func(r *http.Request) (any, error) { return sessionOf(r), nil }},
		{method: "POST", path: path, summary: "Log in with basic authentication and receive a session cookie", out: sessionInfo{}, asks: true, raw: h.login},
		{method: "DELETE", path: path, summary: "Log out and clear the session cookie", out: sessionInfo{}, public: true, raw: h.logout},
		{method: "GET", path: "/v1/login", summary: "List the login methods available to browsers", out: loginWays{}, public: true, handle: h.loginWays},
		{method: "GET", path: "/v1/login/oidc", summary: "Redirect a browser to the identity provider", public: true, redirects: true, raw: loginStep(h.Gate.SendToIssuer),
			params: [][2]string{{"next", "console page to return to"}}},
		{method: "GET", path: auth.CallbackPath, summary: "Handle the callback from the identity provider", public: true, redirects: true, raw: loginStep(h.Gate.BackFromIssuer),
			params: [][2]string{{"code", "authorization code from the provider"}, {"state", "state value that was sent to the provider"}}},
	}
}

// sessionInfo identifies the caller.
type sessionInfo struct {
	User  string `json:"user"` // "" if not logged in
	Admin bool   `json:"admin"`
	// Password is false for passwordless loopback access.
	Password bool `json:"password"`
}

func sessionOf(r *http.Request) sessionInfo {
	return sessionInfo{auth.User(r.Context()), auth.IsAdmin(r.Context()), r.Header.Get("Authorization") != ""}
}

func (h *authapiService) login(w http.ResponseWriter, r *http.Request) {
	if err := h.Gate.Remember(w, r); err != nil {
		writeError(w, loginError(err))
		return
	}
	writeJSON(w, http.StatusOK, sessionOf(r), h.Log)
}

func (h *authapiService) logout(w http.ResponseWriter, r *http.Request) {
	auth.Forget(w, r)
	writeJSON(w, http.StatusOK, sessionInfo{}, h.Log)
}

// loginWays lists the login methods other than passwords.
type loginWays struct {
	OIDC bool `json:"oidc"`
}

func (h *authapiService) loginWays(*http.Request) (any, error) {
	return loginWays{h.Gate.HasIssuer()}, nil
}

// loginStep adapts a step of the OIDC flow to a handler.
func loginStep(step func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if err := step(w, r); err != nil {
			writeError(w, loginError(err))
		}
	}
}

func loginError(err error) error { return api.Errorf(auth.StatusOf(err), "%v", err) }

// Disabled implements auth.Accounts.
func (az *authzService) Disabled(name string) bool { return az.Cluster.State().User(name).GetNoLogin() }
