package clustertest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Apart is an argument for Up that isolates the processes. Each runs as a separate OS user, which
// CutOff requires, and each server gets a small disk, which FillDisk requires. It needs root.
const Apart = "CLUSTER_APART=1"

// table is the nftables table for network partitions.
const table = "alluvium_test"

// Freeze suspends a process with SIGSTOP to simulate a long machine pause.
func (c *Cluster) Freeze(t *testing.T, name string) { c.signal(t, name, syscall.SIGSTOP) }

// Thaw resumes a frozen process.
func (c *Cluster) Thaw(t *testing.T, name string) { c.signal(t, name, syscall.SIGCONT) }

func (c *Cluster) signal(t *testing.T, name string, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(c.process(t, name).PID, s); err != nil {
		t.Fatalf("%v to %s: %v", s, name, err)
	}
}

// CutOff drops every packet that a process sends, until Reconnect or ReconnectAll is called.
func (c *Cluster) CutOff(t *testing.T, name string) {
	t.Helper()
	uid := strings.TrimSpace(c.output(t, "user", name))
	nft(t, "add table inet "+table,
		"add chain inet "+table+" "+chain(name)+" { type filter hook output priority 0 ; }",
		"add rule inet "+table+" "+chain(name)+" meta skuid "+uid+" drop")
}

// chain returns the name of the nftables chain that drops the packets of one process.
func chain(process string) string { return strings.ReplaceAll(process, "-", "_") }

// Reconnect undoes CutOff for one process.
func (c *Cluster) Reconnect(t *testing.T, name string) {
	t.Helper()
	nft(t, "flush chain inet "+table+" "+chain(name))
}

// ReconnectAll undoes CutOff for all processes.
func (c *Cluster) ReconnectAll(t *testing.T) {
	t.Helper()
	nft(t, "add table inet "+table, "delete table inet "+table)
}

func nft(t *testing.T, commands ...string) {
	t.Helper()
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("nft: %v\n%s", err, out)
	}
}

func (c *Cluster) output(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(c.Root, "scripts/services/cluster.sh"), args...)
	cmd.Env = c.env
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("cluster.sh %s: %v", strings.Join(args, " "), err)
	}
	return string(out)
}

// ballast returns the path of the file with which FillDisk fills the disk of a process.
func (c *Cluster) ballast(name string) string { return filepath.Join(c.Dir, name, "data", "ballast") }

// FillDisk fills the disk of a server. It requires the setting Apart.
func (c *Cluster) FillDisk(t *testing.T, name string) {
	t.Helper()
	f, err := os.Create(c.ballast(name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); len(block) > 0; {
		if _, err = f.Write(block); err != nil {
			if !errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
			block = block[:len(block)/2]
		}
	}
}

// EmptyDisk undoes FillDisk.
func (c *Cluster) EmptyDisk(t *testing.T, name string) {
	t.Helper()
	if err := os.Remove(c.ballast(name)); err != nil {
		t.Fatal(err)
	}
}

// StopDeepStore kills the S3 server. Its data is preserved for StartDeepStore.
func (c *Cluster) StopDeepStore(t *testing.T) {
	t.Helper()
	pidFile := filepath.Join(c.Dir, "s3", "pid")
	raw, err := os.ReadFile(pidFile)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(raw)))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(fmt.Errorf("the S3 server: %w", err))
	}
	waitProcessExit(t, "the S3 server", pid, testutil.Timeout)
	// The start script would mistake a zombie with this process ID for a running server.
	if err := os.Remove(pidFile); err != nil {
		t.Fatal(err)
	}
}

// StartDeepStore starts the S3 server.
func (c *Cluster) StartDeepStore(t *testing.T) {
	t.Helper()
	c.script(t, "s3")
}
