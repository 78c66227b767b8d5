package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

func (ac *authCluster) checkLockOut(t *testing.T) {
	sql := func(text, want string) { ac.call(t, asAdmin, "POST /sql", fmt.Sprintf(`{"sql":%q}`, text), want) }
	connect := func(user, password string) (*pgx.Conn, error) {
		return pgx.Connect(t.Context(), ac.pgURL(user, password, ""))
	}
	guess := func(user string, times int) {
		for range times {
			if _, err := connect(user, "guessed"); !strings.Contains(fmt.Sprint(err), "28P01") {
				t.Fatalf("a wrong password: %v", err)
			}
		}
	}
	sql("CREATE ROLE tellers; CREATE USER teller PASSWORD 'the right one' IN ROLE tellers; CREATE USER robot PASSWORD 'the right one'", "200 ")
	sql("ALTER ROLE tellers SET attribute.failed_login_limit = 'few'", "22023")
	sql("ALTER ROLE tellers SET attribute.failed_login_limit = 3", "200 ")
	right := ac.pgURL("teller", "the right one", "")
	ac.awaitSQL(t, right, "SELECT user_attribute('failed_login_limit')", "3")
	open, err := connect("teller", "the right one")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close(t.Context())

	for range 2 { // a successful login resets the failure count
		guess("teller", 2)
		ac.awaitSQL(t, right, whoAmI, "I am teller.")
	}
	guess("robot", 4)
	guess("teller", 3)
	endsWith(t, open, "no longer allowed to log in")
	ac.awaitSQL(t, right, whoAmI, "28P01")
	ac.awaitSQL(t, ac.pgURL("robot", "the right one", ""), whoAmI, "I am robot.")

	sql("ALTER ROLE teller LOGIN", "200 ")
	ac.awaitSQL(t, right, whoAmI, "I am teller.")
	for range 3 { // failed HTTP logins at the controller lock the user out too
		ac.call(t, basicLogin("teller", "guessed"), "GET /tables", "", "401 ")
	}
	ac.awaitSQL(t, right, whoAmI, "28P01")

	sql("ALTER ROLE admin SET attribute.failed_login_limit = 1", "200 ")
	ac.awaitSQL(t, ac.pgURL("admin", testPassword, ""), "SELECT user_attribute('failed_login_limit')", "1")
	guess("admin", 2) // the last administrator is never locked out
	sql("ALTER ROLE admin RESET attribute.failed_login_limit", "200 ")
}
