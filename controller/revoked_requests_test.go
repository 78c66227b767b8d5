package controller

import (
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/access"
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

// A user can delay her reads for as long as she likes, by filling her slots with requests whose bodies she holds back.
func TestDroppedUserCannotFinishQueuedRead(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, func(*Config) {})
		addAdministrators(t, n)
		n.call(t, "PUT", "/users/eve", `{"role":"USER"}`, asUser("ann"))
		var holders sync.WaitGroup
		defer holders.Wait()
		for range 10 {
			body, send := io.Pipe()
			time.AfterFunc(3*time.Second, func() { send.Close() })
			holders.Go(func() {
				n.call(t, "POST", "/schemas/validate", "", asUser("eve"), func(r *http.Request) { r.Body, r.ContentLength = body, -1 })
			})
		}
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { dropEve(t, n) })
		if status, answer := n.call(t, "GET", "/tables", "", asUser("eve")); status != http.StatusUnauthorized {
			t.Errorf("%d %s", status, answer)
		}
	})
}

// A controller that is cut off authorizes the drop of a role against an outdated version of that role.
func TestCutOffControllerDoesNotDropPromotedRole(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes := startThreeVoters(t, func(c *Config) { c.RaftListener = &stallingListener{Listener: c.RaftListener} })
		lead, cutOff := leader(t, nodes), follower(t, nodes)
		addAdministrators(t, lead)
		lead.call(t, "PUT", "/v1/roles/bob", `{}`, asUser("ann"))
		eve := proto.CloneOf(lead.State().User("eve"))
		eve.Admin, eve.CreateRoles, eve.MemberOf = false, true, []*pb.Membership{{Role: "bob", Admin: true}}
		if _, err := lead.cluster.Propose(t.Context(), access.PutRole(lead.State().User("eve"), eve)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the follower knows eve's rights", func() bool { return cutOff.State().User("eve").GetCreateRoles() })
		network := cutOff.raftL.(*stallingListener)
		network.stalled.Store(true)
		lead.call(t, "PUT", "/v1/roles/bob", `{"admin":true}`, asUser("ann"))
		time.AfterFunc(3*time.Second, func() { network.stalled.Store(false) })
		status, body := cutOff.call(t, "DELETE", "/v1/roles/bob", "", asUser("eve"))
		if status != http.StatusConflict || lead.State().User("bob") == nil {
			t.Errorf("%d %s", status, body)
		}
	})
}
