package proc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// cgroupPeriod is the CFS quota period. It is short so that throttling does not dominate query
// latency.
const cgroupPeriod = 10 * time.Millisecond

// Cgroup limits the CPU time of its processes.
type Cgroup struct{ dir string }

// NewCgroup creates a v1 or v2 cgroup with a quota in cores. It requires root.
func NewCgroup(name string, cores float64) (*Cgroup, error) {
	period := cgroupPeriod.Microseconds()
	quota := int64(cores * float64(period))
	const root = "/sys/fs/cgroup"
	dir, limits := filepath.Join(root, "cpu", name), [][2]string{
		{"cpu.cfs_period_us", fmt.Sprint(period)}, {"cpu.cfs_quota_us", fmt.Sprint(quota)}}
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err == nil {
		dir, limits = filepath.Join(root, name), [][2]string{{"cpu.max", fmt.Sprintf("%d %d", quota, period)}}
		if err := os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte("+cpu"), 0o644); err != nil {
			return nil, fmt.Errorf("could not set the cgroup CPU limit: %w", err)
		}
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("could not set the cgroup CPU limit: %w", err)
	}
	for _, l := range limits {
		if err := os.WriteFile(filepath.Join(dir, l[0]), []byte(l[1]), 0o644); err != nil {
			os.Remove(dir)
			return nil, fmt.Errorf("could not set the cgroup CPU limit: %w", err)
		}
	}
	return &Cgroup{dir}, nil
}

// Wrap makes cmd join the cgroup before exec, so that no thread starts outside it.
func (c *Cgroup) Wrap(cmd *exec.Cmd) error {
	shell, err := exec.LookPath("sh")
	if err != nil {
		return err
	}
	cmd.Args = append([]string{"sh", "-c", `echo $$ > "$0"/cgroup.procs && exec "$@"`, c.dir, cmd.Path}, cmd.Args[1:]...)
	cmd.Path = shell
	return nil
}

// Close removes the group, whose processes must have ended.
func (c *Cgroup) Close() error { return os.Remove(c.dir) }
