package auth

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// SettingOrigins is the cluster setting that lists the origins whose pages may send requests with a
// token. Its value is "*", which is the default, "none", or comma-separated origins.
const SettingOrigins = "alluvium.http.allowed_origins"

// CheckOrigins validates a value of SettingOrigins.
func CheckOrigins(value string) error {
	if value == "*" || value == "none" {
		return nil
	}
	for origin := range strings.SplitSeq(value, ",") {
		origin = strings.TrimSpace(origin)
		u, err := url.Parse(origin)
		if err != nil || u.Host == "" || origin != u.Scheme+"://"+u.Host || strings.Contains(u.Host, "*") {
			return fmt.Errorf("must be *, none, or comma-separated origins such as https://shop.example, not %q", origin)
		}
		if u.Scheme == "http" && u.Port() == "80" || u.Scheme == "https" && u.Port() == "443" {
			return fmt.Errorf("must omit the default port in %q, as browsers do", origin)
		}
	}
	return nil
}

// CrossOrigin decides which requests from the pages of other origins are served. It implements CORS
// (https://fetch.spec.whatwg.org/#http-cors-protocol) and the protection against CSRF.
//
// A browser adds cookies, a saved password and a client certificate to a request on its own, and
// may connect over loopback. It never adds a token, so a page that sends one must know it. Gate does
// not fall back to other credentials if a bearer token is invalid.
type CrossOrigin struct {
	// Origins returns the current value of SettingOrigins, or "" if it is not set.
	Origins func() string
	// BearerRoutes lists the routes that other origins may call with a bearer token, as patterns of
	// http.ServeMux.
	BearerRoutes []string
	// LinkRoutes lists the routes that verify a token in their path and ignore all other credentials.
	LinkRoutes []string
}

// Handler returns middleware that must run outside Gate.Cookies, which presents a cookie as a bearer
// token. On routes that c does not list, other origins can use only safe methods such as GET, and
// cannot read the response.
func (c CrossOrigin) Handler(next http.Handler) http.Handler {
	routes := http.NewServeMux()
	for _, pattern := range slices.Concat(c.BearerRoutes, c.LinkRoutes) {
		routes.Handle(pattern, next)
	}
	protection := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Check accepts every GET, so ask about a POST to learn where the request comes from.
		if protection.Check(withMethod(r, http.MethodPost)) == nil {
			next.ServeHTTP(w, r)
			return
		}
		_, route := routes.Handler(withMethod(r, intendedMethod(r)))
		switch {
		case route != "":
			c.serveListed(w, r, route, next)
		case protection.Check(r) != nil:
			writeError(w, http.StatusForbidden, "requests from another site are not allowed")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// serveListed serves a request from another origin to a route that c lists. It never sends
// Access-Control-Allow-Credentials.
func (c CrossOrigin) serveListed(w http.ResponseWriter, r *http.Request, route string, next http.Handler) {
	h, origin := w.Header(), r.Header.Get("Origin")
	h.Add("Vary", "Origin")
	if !c.allows(origin) {
		writeError(w, http.StatusForbidden, "requests from this origin are not allowed by the cluster setting "+SettingOrigins)
		return
	}
	h.Set("Access-Control-Allow-Origin", origin)
	switch {
	case r.Method == http.MethodOptions:
		h.Set("Access-Control-Allow-Methods", intendedMethod(r))
		h.Set("Access-Control-Allow-Headers", "Authorization, *") // the wildcard does not cover Authorization
		h.Set("Access-Control-Max-Age", "7200")                   // safe, because each request is checked again
		w.WriteHeader(http.StatusNoContent)
	case strings.HasPrefix(r.Header.Get("Authorization"), bearerPrefix), slices.Contains(c.LinkRoutes, route):
		h.Set("Access-Control-Expose-Headers", "*")
		next.ServeHTTP(w, r)
	default:
		// Reject even a GET, because the time that a query takes can reveal data.
		writeError(w, http.StatusForbidden, "requests from another site are not allowed without a bearer token")
	}
}

func (c CrossOrigin) allows(origin string) bool {
	switch list := c.Origins(); list {
	case "", "*":
		return true
	case "none":
		return false
	default:
		return slices.ContainsFunc(strings.Split(list, ","), func(o string) bool { return strings.EqualFold(strings.TrimSpace(o), origin) })
	}
}

// intendedMethod returns the method that a preflight request asks about, or else the method of r.
func intendedMethod(r *http.Request) string {
	if r.Method == http.MethodOptions {
		return r.Header.Get("Access-Control-Request-Method")
	}
	return r.Method
}

func withMethod(r *http.Request, method string) *http.Request {
	other := *r
	other.Method = method
	return &other
}
