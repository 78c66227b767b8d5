package node

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/identity/identitytest"
)

// authCluster is a cluster with every authentication method enabled.
type authCluster struct {
	*pki
	issuer    *identitytest.Issuer
	directory *identitytest.Directory
	nodes     map[string]*Node
}

func newAuthCluster(t *testing.T) *authCluster {
	ac := &authCluster{pki: newPKI(t),
		issuer: identitytest.NewIssuer(t, identitytest.Claims{"preferred_username": "admin", "groups": []string{"sales"}, "org": "acme"}),
		directory: identitytest.NewDirectory(t, map[string]identitytest.Entry{
			"uid=eve,dc=x": {"uid": {"eve"}, "userPassword": {"listed"}, "o": {"other"}, "memberOf": {"cn=sales,dc=x"}},
		})}
	file := filepath.Join(t.TempDir(), "identity.yaml")
	text := fmt.Sprintf(`
certificates: {ca: %q}
oidc: {issuer: %q, clientId: alluvium, roles: {sales: [shop]}, attributes: {tenant: org}}
ldap: {url: %q, ca: %q, userBase: dc=x, roles: {"cn=sales,dc=x": [shop]}, attributes: {tenant: o}}
`, ac.ca(), ac.issuer.URL, ac.directory.URL, ac.directory.CA)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ac.nodes = startSeparateRoles(t, func(c *Config) { c.ClusterCerts, c.IdentityFile = ac.roles(), file })
	return ac
}

func basicLogin(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

var asAdmin = basicLogin("admin", testPassword)

// await retries a controller request until the response contains want.
func (ac *authCluster) await(t *testing.T, c *http.Client, login, route, body, want string) (answer string) {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	awaitText(t, want, func() string {
		answer = httpResponse(t, c, method, ac.nodes["controller"].URL("controller-addr")+path, login, body)
		return answer
	})
	return answer
}

// call is like await but presents no client certificate.
func (ac *authCluster) call(t *testing.T, login, route, body, want string) string {
	t.Helper()
	return ac.await(t, tlsClient(ac.client("")), login, route, body, want)
}

// pgURL returns the broker's connection URL. cert is the directory of a client certificate, or "".
func (ac *authCluster) pgURL(user, password, cert string) string {
	u := "postgres://" + url.UserPassword(user, password).String() + "@" + ac.nodes["broker"].Addr("pg-addr") +
		"/alluvium?sslmode=verify-full&sslrootcert=" + ac.ca()
	if cert != "" {
		u += "&sslcert=" + cert + "/tls.crt&sslkey=" + cert + "/tls.key"
	}
	return u
}

// awaitSQL retries sql on new connections until the result or error contains want.
func (ac *authCluster) awaitSQL(t *testing.T, url, sql, want string) {
	t.Helper()
	awaitText(t, want, func() (answer string) {
		conn, err := pgx.Connect(t.Context(), url)
		if err == nil {
			defer conn.Close(t.Context())
			err = conn.QueryRow(t.Context(), sql).Scan(&answer)
		}
		return fmt.Sprint(answer, err)
	})
}

func (ac *authCluster) token(t *testing.T, login, request string) (made struct{ Token, Path string }) {
	t.Helper()
	answer := ac.call(t, login, "POST /v1/tokens", request, `200 {"token"`)
	if err := json.NewDecoder(strings.NewReader(strings.TrimPrefix(answer, "200 "))).Decode(&made); err != nil {
		t.Fatal(err)
	}
	return made
}

// endsWith waits until the broker terminates an idle session, and checks the error against want.
func endsWith(t *testing.T, conn *pgx.Conn, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if _, err := conn.WaitForNotification(ctx); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the session ended with %v, want %q", err, want)
	}
}

const (
	whoAmI     = `SELECT 'I am ' || current_user || '.'`
	whoAmIJSON = `{"sql":"` + whoAmI + `"}`
)

func TestAuthenticationMethods(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	ac := newAuthCluster(t)
	t.Run("OIDC", ac.checkOIDC)
	t.Run("LDAP", ac.checkLDAP)
	t.Run("certificates", ac.checkCertificates)
	t.Run("lock-out", ac.checkLockOut) // must run while admin is still the only administrator
	t.Run("emergency", ac.checkEmergency)
	t.Run("tokens", ac.checkTokens)
	t.Run("rows", ac.checkRows)
}

func (ac *authCluster) checkOIDC(t *testing.T) {
	token := ac.issuer.Token(nil)
	ac.call(t, "Bearer "+token, "POST /sql", whoAmIJSON, "I am oidc:admin.")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, token, ""), whoAmI, "I am oidc:admin.")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, ac.issuer.Token(identitytest.Claims{"aud": "x"}), ""), whoAmI, "not meant for this cluster")
	// A user who is named admin at the identity provider gets no privileges from that name.
	ac.call(t, "Bearer "+token, "PUT /users/admin", `{"password":"that of a thief"}`, "403")

	browser := tlsClient(ac.client(""))
	browser.Jar, _ = cookiejar.New(nil)
	ac.call(t, "", "GET /v1/login", "", `{"oidc":true}`)
	ac.await(t, browser, "", "GET /v1/session", "", "401")
	ac.await(t, browser, "", "GET /v1/login/oidc", "", "200")
	ac.await(t, browser, "", "POST /sql", whoAmIJSON, "I am oidc:admin.")
}

func (ac *authCluster) checkLDAP(t *testing.T) {
	ac.call(t, basicLogin("eve", "listed"), "POST /sql", whoAmIJSON, "I am ldap:eve.")
	ac.awaitSQL(t, ac.pgURL("eve", "listed", ""), whoAmI, "I am ldap:eve.")
	ac.awaitSQL(t, ac.pgURL("eve", "guessed", ""), whoAmI, "28P01")
	ac.directory.Unavailable.Store(true)
	defer ac.directory.Unavailable.Store(false)
	ac.call(t, basicLogin("eve", "guessed"), "GET /v1/session", "", "503")
	ac.awaitSQL(t, ac.pgURL("eve", "guessed", ""), whoAmI, "08006")
	ac.awaitSQL(t, ac.pgURL("admin", testPassword, ""), whoAmI, "I am admin.")
}

func (ac *authCluster) checkCertificates(t *testing.T) {
	ac.call(t, asAdmin, "POST /users", `{"username":"robot","password":"never typed","role":"USER"}`, "200")
	good, expired := ac.user("robot", time.Hour), ac.user("robot", -time.Minute)
	ac.await(t, tlsClient(ac.client(good)), "", "POST /sql", whoAmIJSON, "I am robot.")
	ac.await(t, tlsClient(ac.client(expired)), "", "GET /v1/session", "", "alluvium certs user")
	ac.await(t, tlsClient(ac.client(newPKI(t).user("robot", time.Hour))), "", "GET /v1/session", "", "401")
	ac.await(t, tlsClient(ac.client(ac.roles())), "", "GET /v1/session", "", "401")
	ac.awaitSQL(t, ac.pgURL("robot", "", good), whoAmI, "I am robot.")
	ac.awaitSQL(t, ac.pgURL("robot", "", expired), whoAmI, "alluvium certs user")
	ac.awaitSQL(t, ac.pgURL("admin", "", good), whoAmI, "28P01")

	idle, busy := dial(t, ac.pgURL("robot", "", good)), dial(t, ac.pgURL("robot", "never typed", ""))
	ended := make(chan string, 2)
	go func() {
		_, err := busy.Exec(t.Context(), "SELECT pg_sleep(600)")
		ended <- fmt.Sprint(err)
	}()
	go func() {
		ended <- httpResponse(t, tlsClient(ac.client(good)), "POST", ac.nodes["controller"].URL("controller-addr")+"/sql",
			"", `{"sql":"SELECT pg_sleep(600)","queryOptions":"timeoutMs=600000"}`)
	}()
	ac.awaitSQL(t, ac.pgURL("admin", testPassword, ""),
		"SELECT count(*) || ' sleep' FROM pg_stat_activity WHERE usename = 'robot' AND query LIKE '%sleep%'", "2 sleep")
	ac.call(t, asAdmin, "DELETE /users/robot", "", "200")
	endsWith(t, idle, "no longer allowed to log in")
	for range 2 {
		if got := <-ended; !strings.Contains(got, "no longer allowed to log in") {
			t.Errorf("a statement ended with %s", got)
		}
	}
	ac.await(t, tlsClient(ac.client(good)), "", "GET /v1/session", "", "401")
}

func (ac *authCluster) checkEmergency(t *testing.T) {
	file := filepath.Join(ac.nodes["controller"].cfg.DataDir, EmergencyFile)
	password, err := auth.WriteEmergency(file, time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	login := basicLogin(auth.EmergencyUser, password)
	ac.call(t, login, "POST /users", `{"username":"rescued","password":"a new beginning","role":"ADMIN"}`, "200")
	ac.call(t, login, "POST /sql", whoAmIJSON, "I am emergency.")
	ac.awaitSQL(t, ac.pgURL(auth.EmergencyUser, password, ""), whoAmI, "28P01") // only the controller has the emergency credentials file
	ac.call(t, "", "GET /metrics", "", `alluvium_logins_total{method="emergency",result="accepted"}`)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	ac.call(t, login, "GET /v1/session", "", "401")
}

func (ac *authCluster) checkTokens(t *testing.T) {
	own := ac.token(t, asAdmin, `{}`).Token
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, own, ""), whoAmI, "I am admin.")
	ac.call(t, "Bearer "+own, "POST /v1/tokens", `{}`, "403")
	ac.call(t, asAdmin, "POST /v1/tokens", `{"filter":{"orders":"false"}}`, "400")
	ac.call(t, basicLogin("eve", "listed"), "POST /v1/tokens", `{"roles":["alluvium_admin"]}`, "403")

	run(t, dial(t, ac.pgURL("admin", testPassword, "")), "GRANT DASHBOARD ON DATABASE alluvium TO PUBLIC")
	ac.call(t, basicLogin("eve", "listed"), "PUT /v1/dashboards/who", `{"title":"Who","panels":[{"title":"I","view":"table","sql":"`+whoAmI+`"}]}`, "200")
	link := ac.token(t, basicLogin("eve", "listed"), `{"dashboard":"who"}`)
	ac.call(t, "", "POST /v1/shared/"+link.Token+"/panels/0", `{}`, "I am ldap:eve.")
	ac.call(t, "Bearer "+link.Token, "POST /sql", whoAmIJSON, "401")
	ac.call(t, "", "POST /v1/shared/"+own+"/panels/0", `{}`, "403")

	// Tokens of different tenants do not own each other's dashboards, even if they have the same subject.
	run(t, dial(t, ac.pgURL("admin", testPassword, "")), "CREATE ROLE analysts")
	save := func(tenant, want string) {
		t.Helper()
		token := ac.token(t, asAdmin, `{"roles":["analysts"],"subject":"acme","attributes":{"tenant":"`+tenant+`"}}`).Token
		ac.call(t, "Bearer "+token, "PUT /v1/dashboards/acme", `{"panels":[{"sql":"SELECT 1"}]}`, want)
	}
	save("a", "200")
	save("b", "403")
	save("a", "200")
}

// checkRows checks, for each authentication method, that the login's roles, attributes and filters
// determine the visible rows.
func (ac *authCluster) checkRows(t *testing.T) {
	admin := dial(t, ac.pgURL("admin", testPassword, ""))
	run := func(statements ...string) {
		t.Helper()
		for _, sql := range statements {
			if _, err := admin.Exec(t.Context(), sql); err != nil {
				t.Fatalf("%s: %v", sql, err)
			}
		}
	}
	run("CREATE TABLE orders (tenant text, amount int)", "INSERT INTO orders VALUES ('acme', 1), ('acme', 20), ('other', 300)",
		"CREATE ROLE shop", "GRANT SELECT ON orders TO shop", "ALTER TABLE orders ENABLE ROW LEVEL SECURITY",
		"CREATE POLICY own ON orders TO shop USING (tenant = user_attribute('tenant'))", "CREATE ROLE clerk LOGIN PASSWORD 'at the desk' IN ROLE shop")
	const sum = `SELECT 'sum ' || sum(amount) || '.' FROM orders`
	sees := func(token, want string) {
		t.Helper()
		ac.awaitSQL(t, ac.pgURL(auth.TokenUser, token, ""), sum, want)
		ac.call(t, "Bearer "+token, "POST /sql", `{"sql":"`+sum+`"}`, want)
	}
	ac.call(t, asAdmin, "GET /v1/roles", "", "clerk") // wait until the controller has seen the new roles
	asEve := basicLogin("eve", "listed")
	sees(ac.issuer.Token(nil), "sum 21.")
	sees(ac.token(t, asEve, `{}`).Token, "sum 300.")
	sees(ac.token(t, "Bearer "+ac.issuer.Token(nil), `{"filters":{"orders":"amount > 1"}}`).Token, "sum 20.")
	sees(ac.token(t, asAdmin, `{"roles":["shop"],"attributes":{"Tenant":"other"}}`).Token, "sum 300.")
	filtered := ac.token(t, asAdmin, `{"filters":{"orders":"amount < 20"}}`).Token
	sees(filtered, "sum 1.")
	ac.call(t, "Bearer "+filtered, "DELETE /users/clerk", "", "403")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, filtered, ""), "DROP TABLE orders", "42501")
	ac.call(t, asAdmin, "POST /v1/tokens", `{"roles":["shopp"]}`, "does not exist")

	ac.call(t, asAdmin, "PUT /v1/dashboards/sums", `{"title":"Sums","panels":[{"title":"All","view":"table","sql":"`+sum+`"}]}`, "200")
	link := ac.token(t, asAdmin, `{"dashboard":"sums","roles":["shop"],"attributes":{"tenant":"acme"},"filters":{"orders":"amount > 1"}}`)
	ac.call(t, "", "POST /v1/shared/"+link.Token+"/panels/0", `{}`, "sum 20.")

	ofClerk := ac.token(t, basicLogin("clerk", "at the desk"), `{}`).Token
	ac.call(t, "Bearer "+ofClerk, "PUT /users/clerk", `{"password":"that of a thief"}`, "403")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, ofClerk, ""), "ALTER ROLE clerk PASSWORD 'that of a thief'", "42501")

	eve, clerk := dial(t, ac.pgURL("eve", "listed", "")), dial(t, ac.pgURL(auth.TokenUser, ofClerk, ""))
	run("CREATE ROLE eve NOLOGIN", "ALTER ROLE clerk NOLOGIN")
	endsWith(t, eve, "no longer allowed to log in")
	endsWith(t, clerk, "no longer allowed to log in")
	ac.call(t, asEve, "GET /v1/session", "", "401")
}
