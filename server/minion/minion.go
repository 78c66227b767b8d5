// Package minion implements the background worker role. A minion leases subtasks from the
// controllers, downloads segments from the deep store, rewrites them and uploads the results. The
// controllers plan the tasks and swap in the new segments.
//
// Minion.mu and Work.mu are never held together.
package minion

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// Controller is the controller API that a minion uses.
type Controller interface {
	api.Controller
	api.Tasks
}

// Config configures a Minion.
type Config struct {
	Instance   *pb.Instance
	Controller Controller
	DeepStore  objstore.Store
	// Dir is the scratch directory. Start deletes its contents.
	Dir string
	// Disk monitors the disk of Dir. It may be nil.
	Disk *disk.Monitor
	// Crashes suspends expressions that keep crashing the process. It may be nil.
	Crashes *timebudget.CrashGuard
	// Memory is the process's pool, from which merges take their memory. It may be nil.
	Memory *resource.Pool
	// Keys, if set, encrypts scratch files.
	Keys *keyring.Ring
	// MaxSubtasks is the maximum number of concurrent subtasks. Zero means one.
	MaxSubtasks int
	// Poll is how often an idle minion asks for work; 0 means 2 s.
	Poll time.Duration
	// Secret is the cluster secret. Demo allows local access without a password while no users
	// exist.
	Secret     string
	Demo       bool
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Minion is one worker instance.
type Minion struct {
	cfg     Config
	fs      vfs.FS
	log     *slog.Logger
	view    *clusterview.View
	gate    *auth.Gate
	metrics *metrics
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	wake    chan struct{}       // signaled when a subtask finishes
	merging *semaphore.Weighted // the memory that running merges may still take; see mergeLimit

	treeTime  timebudget.Budgets
	decrypted *immutable.DecryptedMemory // of the encrypted inputs of all subtasks; nil without keys

	mu       sync.Mutex // guards the fields below
	working  map[uint64]*Work
	leaseErr error // result of the last lease request
	draining bool
}

// New returns a minion that does nothing until Start.
func New(cfg Config) (*Minion, error) {
	if cfg.Instance == nil || cfg.Controller == nil || cfg.DeepStore == nil || cfg.Dir == "" || cfg.Logger == nil {
		return nil, errors.New("cannot create the minion: " +
			"its configuration must include an instance, a controller client, a deep store, a directory and a logger")
	}
	cfg.MaxSubtasks = max(cfg.MaxSubtasks, 1)
	if cfg.Poll == 0 {
		cfg.Poll = 2 * time.Second
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &Minion{
		cfg: cfg, log: cfg.Logger.With("instance", cfg.Instance.Id), view: clusterview.New(cfg.Instance.Id, cfg.Logger),
		metrics: newMetrics(cfg.Registerer), ctx: ctx, cancel: cancel, wake: make(chan struct{}, 1),
		fs: crypt.Temporary(cfg.Keys, cfg.Disk.FS(vfs.OS), crypt.WriteOnce), working: map[uint64]*Work{},
		leaseErr: errors.New("not yet connected to a controller"),
	}
	m.treeTime.Crashes = cfg.Crashes
	m.merging = semaphore.NewWeighted(mergeLimit())
	if cfg.Keys != nil {
		blocks := blockcache.New(blockcache.Config{})
		m.decrypted = immutable.NewDecryptedMemory(blocks)
		cfg.Memory.AddCache(mergeLimit()/8, blocks.SetMemoryBytes)
		cfg.Memory.AddCache(mergeLimit()/8, m.decrypted.SetLimit)
	}
	m.view.WantOwn() // watch users and tables, but not the segments assigned to servers
	m.gate = auth.NewGate(m.view, cfg.Secret, func() bool { return cfg.Demo && m.view.NoUsers() })
	return m, nil
}

// Start clears the scratch directory and starts the background loops.
func (m *Minion) Start() error {
	if err := os.RemoveAll(m.cfg.Dir); err != nil {
		return fmt.Errorf("could not prepare the task directory: %w", err)
	}
	if err := os.MkdirAll(m.cfg.Dir, 0o750); err != nil {
		return fmt.Errorf("could not prepare the task directory: %w", err)
	}
	safego.Daemon(&m.wg, func() { m.view.Run(m.ctx, m.cfg.Controller) })
	safego.Daemon(&m.wg, m.runHeartbeatLoop)
	safego.Daemon(&m.wg, m.runLeaseLoop)
	return nil
}

// Drain stops leasing and waits until the running subtasks finish or ctx is done.
func (m *Minion) Drain(ctx context.Context) {
	m.mu.Lock()
	m.draining = true
	m.mu.Unlock()
	for {
		m.mu.Lock()
		left := len(m.working)
		m.mu.Unlock()
		if left == 0 || !retry.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// Close cancels the running subtasks, which the controllers will reassign.
func (m *Minion) Close() error {
	m.cancel()
	m.wg.Wait()
	return nil
}

// Handler returns 404, because a minion has no role-specific endpoints.
func (m *Minion) Handler() http.Handler { return http.NotFoundHandler() }

// Gate returns the HTTP authenticator.
func (m *Minion) Gate() *auth.Gate { return m.gate }

// View returns the minion's view of the cluster state.
func (m *Minion) View() *clusterview.View { return m.view }

// Health returns component statuses and readiness. A minion is ready if its last lease request
// succeeded, its disk is writable and it is not draining.
func (m *Minion) Health() (map[string]string, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := map[string]string{"controller": "ok"}
	if m.leaseErr != nil {
		h["controller"] = m.leaseErr.Error()
	}
	m.cfg.Keys.Health(h)
	diskErr := m.cfg.Disk.Err()
	if diskErr != nil {
		h[clusterstate.HealthDisk] = diskErr.Error()
	}
	return h, m.leaseErr == nil && diskErr == nil && !m.draining
}

func (m *Minion) runHeartbeatLoop() {
	registered := false
	for pause := time.Duration(0); retry.Sleep(m.ctx, pause); {
		pause = time.Second
		if err := m.sendHeartbeat(&registered); err != nil {
			pause = 200 * time.Millisecond
		}
	}
}

func (m *Minion) sendHeartbeat(registered *bool) error {
	ctx, cancel := context.WithTimeout(m.ctx, 5*time.Second)
	defer cancel()
	if !*registered {
		inst := proto.Clone(m.cfg.Instance).(*pb.Instance)
		inst.ProtocolVersion = api.ProtocolVersion
		if _, err := m.cfg.Controller.Register(ctx, &pb.RegisterRequest{ProtocolVersion: api.ProtocolVersion, Instance: inst}); err != nil {
			return err
		}
		*registered = true
	}
	health, _ := m.Health()
	m.mu.Lock()
	draining := m.draining
	m.mu.Unlock()
	res, err := m.cfg.Controller.Heartbeat(ctx, &pb.HeartbeatRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: m.cfg.Instance.Id, AppliedIndex: m.view.State().Index, Health: health,
		ResidentBytes: obs.ResidentBytes(), Draining: draining,
	})
	if err == nil {
		*registered = !res.UnknownInstance
	}
	return err
}

// minLeaseBackoff is the wait after the first failed request for work. It doubles up to Config.Poll.
const minLeaseBackoff = 10 * time.Millisecond

// runLeaseLoop requests subtasks whenever the minion has free capacity.
func (m *Minion) runLeaseLoop() {
	kinds := slices.Sorted(maps.Keys(executors))
	backoff := retry.Backoff{Min: minLeaseBackoff, Max: m.cfg.Poll}
	wait := m.cfg.Poll
	for m.ctx.Err() == nil {
		m.mu.Lock()
		r := &pb.LeaseSubtasksRequest{ProtocolVersion: api.ProtocolVersion, InstanceId: m.cfg.Instance.Id, Kinds: kinds,
			Running: slices.Sorted(maps.Keys(m.working)), Free: uint32(m.cfg.MaxSubtasks - len(m.working))}
		if m.draining || m.cfg.Disk.Err() != nil {
			r.Free = 0
		}
		m.mu.Unlock()
		got := 0
		if r.Free > 0 {
			res, err := m.cfg.Controller.LeaseSubtasks(m.ctx, r)
			m.mu.Lock()
			m.leaseErr = err
			m.mu.Unlock()
			// The minion is not ready until a request succeeds, and the first one usually fails
			// because the controllers are still electing a leader.
			if err != nil {
				wait = backoff.Next()
			} else {
				wait = m.pollInterval()
				backoff.Reset()
			}
			for _, a := range res.GetAttempts() {
				m.begin(a)
				got++
			}
		}
		if got > 0 {
			continue
		}
		select {
		case <-time.After(wait):
		case <-m.wake:
		case <-m.ctx.Done():
		}
	}
}

func (m *Minion) begin(a *pb.SubtaskAttempt) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.working[a.Load] != nil {
		return
	}
	w := newWork(m, a)
	m.working[a.Load] = w
	safego.Daemon(&m.wg, func() {
		w.run()
		m.mu.Lock()
		delete(m.working, a.Load)
		m.mu.Unlock()
		select {
		case m.wake <- struct{}{}:
		default:
		}
	})
}
