package controller

import (
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestSessionCookie(t *testing.T) { testutil.VirtualTime(t, testSessionCookie) }

func testSessionCookie(t *testing.T) {
	n := startSingleNode(t, nil)
	n.call(t, "POST", "/users", `{"username":"bob","password":"correct horse","role":"ADMIN"}`)
	n.call(t, "POST", "/users", `{"username":"eve","password":"battery staple","role":"USER"}`, func(r *http.Request) {
		r.SetBasicAuth("bob", "correct horse")
	})
	login := func(user, password string) *http.Cookie {
		t.Helper()
		req, _ := http.NewRequest("POST", n.http.URL+"/v1/session", strings.NewReader(""))
		req.SetBasicAuth(user, password)
		res, err := n.http.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if len(res.Cookies()) != 1 {
			t.Fatalf("%s: %s with cookies %v", user, res.Status, res.Cookies())
		}
		return res.Cookies()[0]
	}
	bob, eve := login("bob", "correct horse"), login("eve", "battery staple")
	if !bob.HttpOnly || bob.SameSite != http.SameSiteStrictMode {
		t.Errorf("cookie %v is not HttpOnly and SameSite=Strict", bob)
	}
	f := func(method, path, body string, cookie *http.Cookie, want int) {
		t.Helper()
		status, text := n.call(t, method, path, body, func(r *http.Request) {
			r.Header.Del("Authorization")
			r.AddCookie(cookie)
		})
		if status != want {
			t.Errorf("%s %s: %d %s, want %d", method, path, status, text, want)
		}
	}
	f("GET", "/tables", "", bob, 200)
	f("GET", "/tables", "", eve, 200)
	req, _ := http.NewRequest("POST", n.http.URL+"/v1/session", nil)
	req.AddCookie(eve)
	res, err := n.http.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if res.StatusCode != http.StatusOK || len(res.Cookies()) > 0 {
		t.Errorf("an existing session was issued a new cookie: %s, %v", res.Status, res.Cookies())
	}
	f("POST", "/cluster/configs", `{"a":"b"}`, eve, 403)
	forged := *eve
	forged.Value = strings.Replace(eve.Value, strings.Split(eve.Value, ".")[1], strings.Split(bob.Value, ".")[1], 1)
	f("GET", "/tables", "", &forged, 401)
	f("PUT", "/users/eve", `{"password":"another horse"}`, bob, 200)
	f("GET", "/tables", "", eve, 401) // changing the password invalidated the session
}
