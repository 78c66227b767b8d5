package auth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCrossOrigin(t *testing.T) {
	const shop, own, served = "https://shop.example", "http://db.example:9000", http.StatusNotFound
	origins := ""
	h := CrossOrigin{
		Origins: func() string { return origins }, BearerRoutes: []string{"GET /sql", "POST /sql"}, LinkRoutes: []string{"POST /shared/{token}"},
	}.Handler(http.NotFoundHandler())
	f := func(route, origin, header string, status int, readable bool) {
		t.Helper()
		method, path, _ := strings.Cut(route, " ")
		r, w := httptest.NewRequest(method, own+path, nil), httptest.NewRecorder()
		r.Header.Set("Origin", origin)
		if name, value, ok := strings.Cut(header, ": "); ok {
			r.Header.Set(name, value)
		}
		h.ServeHTTP(w, r)
		if w.Code != status || (w.Header().Get("Access-Control-Allow-Origin") != "") != readable || w.Header().Get("Access-Control-Allow-Credentials") != "" {
			t.Errorf("%s from %q with %q: status %d, %v", route, origin, header, w.Code, w.Header())
		}
	}
	const bearer, preflight = "Authorization: Bearer x", "Access-Control-Request-Method: POST"
	for _, route := range []string{"POST /sql", "GET /sql", "HEAD /sql"} {
		f(route, "", "", served, false)
		f(route, own, "", served, false)
		f(route, shop, bearer, served, true)
		f(route, shop, "", 403, true)
		f(route, shop, "Authorization: Basic eDp4", 403, true)
		f(route, shop, "Cookie: "+SessionCookie+"=x", 403, true)
		f(route, "", "Sec-Fetch-Site: same-site", 403, false) // an image or a link
	}
	f("OPTIONS /sql", shop, preflight, 204, true)
	f("POST /shared/x", shop, "", served, true)
	f("OPTIONS /users", shop, preflight, served, false)
	f("POST /users", shop, bearer, 403, false)
	f("GET /users", shop, bearer, served, false)
	f("GET /ui/query?sql=SELECT+1", shop, "", served, false) // the console does not run a linked query automatically

	origins = "https://a.example, " + shop
	f("POST /sql", shop, bearer, served, true)
	for _, other := range []string{shop + ".evil.example", "http://shop.example", "null"} {
		f("POST /sql", other, bearer, 403, false)
		f("OPTIONS /sql", other, preflight, 403, false)
		f("POST /shared/x", other, "", 403, false)
	}
	origins = "none"
	f("POST /sql", shop, bearer, 403, false)
	f("POST /sql", own, bearer, served, false)
}

func TestCheckOrigins(t *testing.T) {
	for value, valid := range map[string]bool{
		"*": true, "none": true, "https://a.example, http://localhost:3000": true,
		"": false, "a.example": false, "https://a.example/": false, "https://*.example": false, "https://a.example:443": false, "null": false,
	} {
		if err := CheckOrigins(value); (err == nil) != valid {
			t.Errorf("%q: %v", value, err)
		}
	}
}
