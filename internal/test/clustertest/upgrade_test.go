//go:build integration

package clustertest

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Linker flags that make a build of the current source act as an older release. oldCommands caps
// the version of Raft commands, and oldFragments the version of plan fragments.
const (
	oldCommands  = "-X github.com/alluviumdb/alluvium/controller/state/cmdversion.knownCap=7"
	oldFragments = "-X github.com/alluviumdb/alluvium/query/plan/fragcodec.knownCap=1"
)

// buildRelease builds the current source with the given version name and returns the path of the
// binary. The path is the same in every run, so that the go command skips linking when the binary
// is up to date.
func buildRelease(t *testing.T, name, ldflags string) string {
	t.Helper()
	root := repositoryRoot(t)
	path := filepath.Join(root, ".tools/releases", name)
	buildProgram(t, root, path, name, ldflags)
	return path
}

// setProgram changes the program that the next start of a process runs.
func (c *Cluster) setProgram(t *testing.T, name, program string) {
	t.Helper()
	file := filepath.Join(c.Dir, name, "cmd")
	raw, err := os.ReadFile(file)
	must(t, err)
	_, args, _ := strings.Cut(strings.TrimSpace(string(raw)), " ")
	must(t, os.WriteFile(file, []byte(program+" "+args+"\n"), 0o600))
}

// install kills a process and starts it with another program. If ready is false, the process is
// not expected to become ready.
func (c *Cluster) install(t *testing.T, name, program string, ready bool) {
	t.Helper()
	c.setProgram(t, name, program)
	c.Kill(t, name)
	if ready {
		c.Start(t, name)
		return
	}
	c.script(t, "spawn", name)
	c.reload(t)
}

// TestUpgrade runs mixed releases. New commands stay disabled until all controllers are upgraded, a
// downgraded controller reports the version it needs, and brokers skip servers that cannot decode a
// query.
func TestUpgrade(t *testing.T) {
	// Build the releases before calling t.Parallel, so that the linker does not take CPU time from
	// the clusters of other tests.
	oldest, old, today := buildRelease(t, "release-0", oldFragments), buildRelease(t, "release-1", oldCommands), buildRelease(t, "release-2", "")
	t.Parallel()
	c := Up(t, "ALLUVIUM_BIN="+old)
	must(t, c.Call(t.Context(), "POST", "/schemas", []byte(ordersSchema), nil))
	must(t, c.Call(t.Context(), "POST", "/tables", []byte(strings.Replace(ordersTable, "%s", "", 1)), nil))

	newer := func() error { return c.proposeNewCommand(t) }
	waits := func(behind ...string) {
		t.Helper()
		var refused *api.Error
		err := newer()
		if !errors.As(err, &refused) || refused.Code != http.StatusServiceUnavailable {
			t.Errorf("a command that %v do not know: %v", behind, err)
			return
		}
		for _, p := range c.Role("controller") {
			want := false
			for _, name := range behind {
				want = want || p.Name == name
			}
			if strings.Contains(refused.Message, p.Instance) != want {
				t.Errorf("the error should name %v: %s", behind, refused.Message)
			}
		}
	}
	waits("controller-0", "controller-1", "controller-2")
	c.install(t, "controller-0", today, true)
	c.install(t, "controller-1", today, true)
	untilWithin(t, time.Minute, "the upgraded controllers are registered", func() error {
		var refused *api.Error
		err := newer()
		if errors.As(err, &refused) && !strings.Contains(refused.Message, c.process(t, "controller-1").Instance) &&
			!strings.Contains(refused.Message, c.process(t, "controller-0").Instance) {
			return nil
		}
		return fmt.Errorf("the new command returns %v", err)
	})
	waits("controller-2")
	c.install(t, "controller-2", today, true)
	untilWithin(t, time.Minute, "all know the command", newer)

	c.install(t, "controller-2", old, false)
	untilWithin(t, time.Minute, "the old release says what it needs", func() error {
		var refused *RefusedError
		err := call(t.Context(), "GET", "http://"+c.process(t, "controller-2").Addresses["http"]+"/health", nil, nil)
		if errors.As(err, &refused) && strings.Contains(refused.Body, "requires release release-2 or later") {
			return nil
		}
		return fmt.Errorf("its health check returns %v", err)
	})
	must(t, c.Call(t.Context(), "POST", "/cluster/configs", []byte(`{"alluvium.load.expiry":"1h"}`), nil)) // the other controllers keep working
	c.install(t, "controller-2", today, true)
	c.queriesOldServers(t, oldest)
}

// proposeNewCommand sends the first controller a command that the previous release does not have.
// It bypasses api.Client, which would retry the rejection.
func (c *Cluster) proposeNewCommand(t *testing.T) error {
	t.Helper()
	secret, err := os.ReadFile(filepath.Join(c.Dir, "cluster-secret"))
	must(t, err)
	conn, err := grpc.NewClient(c.process(t, "controller-0").Addresses["grpc"], api.DialOptions(string(secret))...)
	must(t, err)
	defer conn.Close()
	raw, err := proto.Marshal(&pb.Command{Body: &pb.Command_UpdateLocks{UpdateLocks: &pb.UpdateLocks{Lease: "test", Create: true}}})
	must(t, err)
	res, err := pb.NewControllerClient(conn).Propose(t.Context(), &pb.ApplyRequest{Command: raw})
	if res.GetCode() != 0 {
		return &api.Error{Code: int(res.Code), Message: res.Error}
	}
	return api.FromStatus(err)
}

// queriesOldServers downgrades all servers to a release that cannot decode current plan fragments,
// and then queries them.
func (c *Cluster) queriesOldServers(t *testing.T, old string) {
	t.Helper()
	file := filepath.Join(c.Dir, "orders.csv")
	must(t, os.WriteFile(file, []byte("city,id,price\nRome,1,2\nOslo,2,3\n"), 0o600))
	cmd := exec.Command(filepath.Join(filepath.Dir(old), "release-2"), "ingest", "--controller", "http://"+c.Role("controller")[0].Addresses["http"],
		"--table", "orders", file)
	cmd.Env = append(os.Environ(), "ALLUVIUM_PASSWORD="+Password)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var n int
	untilWithin(t, time.Minute, "both rows are there", func() error {
		if err := c.Query(t.Context(), "select count(*) from orders where price > 1", &n); err != nil || n == 2 {
			return err
		}
		return fmt.Errorf("the table has %d rows", n)
	})
	for _, p := range c.Role("server") {
		c.install(t, p.Name, old, true)
	}
	untilWithin(t, time.Minute, "the error names the old release", func() error {
		err := c.Query(t.Context(), "select count(*) from orders where price > 2", &n)
		if err != nil && strings.Contains(err.Error(), "0A000") && strings.Contains(err.Error(), "release release-0") {
			return nil
		}
		return fmt.Errorf("the query returns %d, %v", n, err)
	})
}
