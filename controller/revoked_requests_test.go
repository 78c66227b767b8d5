package controller

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

const revokedPassword = "a long enough password"

func asUser(name string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth(name, revokedPassword) }
}

func administratorDoc(name string) string {
	return `{"username":"` + name + `","password":"` + revokedPassword + `","role":"ADMIN","component":"CONTROLLER"}`
}

// addAdministrators creates ann and eve, which ends demo mode.
func addAdministrators(t *testing.T, n *testNode) {
	t.Helper()
	if status, body := n.call(t, "POST", "/users", administratorDoc("ann")); status != 200 {
		t.Fatal(status, body)
	}
	if status, body := n.call(t, "POST", "/users", administratorDoc("eve"), asUser("ann")); status != 200 {
		t.Fatal(status, body)
	}
}

func dropEve(t *testing.T, n *testNode) {
	t.Helper()
	if status, body := n.call(t, "DELETE", "/users/eve?component=CONTROLLER", "", asUser("ann")); status != 200 {
		t.Error(status, body)
	}
}

// A user must not finish a request whose body she holds back until she has been dropped.
func TestDroppedUserCannotFinishRequest(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(*Config) {})
		addAdministrators(t, n)
		// The first route proposes a command. The second only reads its body.
		for path, doc := range map[string]string{"/users": administratorDoc("back"), "/schemas/validate": testSchema} {
			n.call(t, "POST", "/users", administratorDoc("eve"), asUser("ann"))
			body, send := io.Pipe()
			go func() {
				defer send.Close()
				io.WriteString(send, " ")
				time.Sleep(time.Second)
				dropEve(t, n)
				io.WriteString(send, doc)
			}()
			held := func(r *http.Request) { r.Body, r.ContentLength = body, -1 }
			if status, answer := n.call(t, "POST", path, "", asUser("eve"), held); status != http.StatusUnauthorized {
				t.Errorf("%s: %d %s", path, status, answer)
			}
		}
	})
}

// stallingListener accepts connections that deliver nothing while stalled is set.
type stallingListener struct {
	net.Listener
	stalled atomic.Bool
}

func (l *stallingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return stallingConn{c, l}, nil
}

type stallingConn struct {
	net.Conn
	from *stallingListener
}

func (c stallingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for c.from.stalled.Load() {
		time.Sleep(50 * time.Millisecond)
	}
	return n, err
}

// A controller that is cut off still knows a dropped user. It must not forward her change once it is back.
func TestCutOffControllerDoesNotForwardRevokedChange(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes := startThreeVoters(t, func(c *Config) { c.RaftListener = &stallingListener{Listener: c.RaftListener} })
		lead, cutOff := leader(t, nodes), follower(t, nodes)
		addAdministrators(t, lead)
		eventually(t, "the follower knows eve", func() bool { return cutOff.State().User("eve") != nil })
		network := cutOff.raftL.(*stallingListener)
		network.stalled.Store(true)
		dropEve(t, lead)
		time.Sleep(2 * time.Second)
		time.AfterFunc(3*time.Second, func() { network.stalled.Store(false) })
		status, body := cutOff.call(t, "POST", "/users", administratorDoc("back"), asUser("eve"))
		if status != http.StatusUnauthorized || lead.State().User("back") != nil {
			t.Errorf("%d %s", status, body)
		}
	})
}
