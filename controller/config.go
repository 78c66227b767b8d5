package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/security/audit/sink"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

// Defaults of Config.
const (
	DefaultLease         = 10 * time.Second
	DefaultReassignGrace = 30 * time.Second
)

// Config configures a Controller.
type Config struct {
	// ID is the instance ID, in Pinot's form Controller_<host>_<port>. It defaults to one derived
	// from the HTTP address. An existing data directory keeps its ID.
	ID string
	// DataDir holds the Raft log and snapshots. Empty keeps everything in
	// memory, for tests.
	DataDir string
	// Disk monitors the disk of DataDir. It may be nil.
	Disk *disk.Monitor
	// Crashes guards scheduled loads and refreshes, which a standalone process runs itself. It may be nil.
	Crashes *timebudget.CrashGuard
	// HTTPListener and GRPCListener are the listeners on which the caller serves Handler and
	// RegisterGRPC; the controller uses only their addresses. The controller takes ownership of
	// RaftListener and serves it.
	HTTPListener, GRPCListener, RaftListener net.Listener
	// AdvertiseHTTP, AdvertiseGRPC and AdvertiseRaft are the addresses at which other nodes reach
	// this controller. They default to the listeners' addresses.
	AdvertiseHTTP, AdvertiseGRPC, AdvertiseRaft string
	// Peers maps the IDs of a new cluster's voters, including this one, to Raft addresses. If it is
	// empty, this controller is the only voter. It applies only while DataDir is empty.
	Peers map[string]string
	// Others lists the gRPC addresses of the other controllers. A controller with an empty DataDir
	// contacts them before it bootstraps a cluster from Peers, and rejoins if a cluster already
	// exists. If Peers is empty, the controller waits until an operator adds it to the cluster.
	Others []string
	// Secret authenticates the cluster's processes to each other.
	Secret string
	// Dial opens connections to other roles; nil means plain TCP.
	Dial certs.Dialer
	// AdminPassword is the initial password of the user admin. It may be empty with Demo.
	AdminPassword string
	// Demo allows HTTP requests from loopback addresses without a password, as long as the cluster
	// has no users.
	Demo bool
	// Version is the version of the program, for /version.
	Version string
	// Lease is how long an instance stays alive after a heartbeat; zero means DefaultLease.
	Lease time.Duration
	// ReassignGrace is how long to wait after a server's lease expires before its segments are
	// reassigned; zero means DefaultReassignGrace. The cluster setting of the same name overrides
	// it.
	ReassignGrace time.Duration
	// ForgetAfter is how long an instance without segments may be unresponsive before it is
	// unregistered; zero means forever.
	ForgetAfter time.Duration
	// DeepStore stores loaded segments, backups and archives. It is required. The caller closes it.
	DeepStore objstore.Store
	// DeepStoreURI is the location of DeepStore, with its options, which the leader tells the brokers.
	DeepStoreURI string
	// Signer signs checkpoints of the commit log of temporal tables, which makes
	// their history tamper-evident. If it is nil, nothing is signed.
	Signer attestation.Signer
	// Keys, if not nil, encrypts the Raft log and its snapshots, and enables per-table encryption
	// keys.
	Keys *keyring.Ring
	// KeyCheck is the interval between checks that the tables' encryption keys are still usable;
	// zero means keyring.DefaultCheckEvery.
	KeyCheck time.Duration
	// ScrubInterval is the shortest time between two listings of all segment files in the deep store;
	// zero or less means 5 minutes.
	ScrubInterval time.Duration
	// TempFS holds temporary files; nil means the operating system's file system.
	TempFS vfs.FS
	// ArchiveFS holds the temporary files of the state archive, which may use more of a nearly full disk; nil means TempFS.
	ArchiveFS vfs.FS
	// Meter counts deep store uploads by table. It may be nil.
	Meter *metering.Meter
	// AuditSinks configures connections to audit log receivers.
	AuditSinks sink.Options
	// TasksPeriod is how often the leader looks for background work; zero means 20 s.
	TasksPeriod time.Duration
	// WholeCommits is the minimum number of recent commits to temporal tables whose full records
	// stay in the cluster state instead of being archived, if memory permits; zero means DefaultWholeCommits.
	WholeCommits int
	// Now is the clock; nil means time.Now. It is read when a Raft command is proposed, never when
	// the command is applied, so that applying stays deterministic.
	Now func() time.Time
	// ElectionTimeout overrides the Raft timeouts; zero means 1 s, or 100 ms
	// for a single voter.
	ElectionTimeout time.Duration
	// dial is raft.Config.Dial, for tests. It takes precedence over Dial.
	dial func(addr string, timeout time.Duration) (net.Conn, error)
	// CheckTable validates the parts of a table config that need the query engine, such as
	// aggregate names. It may be nil.
	CheckTable func(*schema.Table) error
	// PreviewRecord returns the rows that a record yields, or why it is rejected. If it is nil,
	// records cannot be previewed.
	PreviewRecord func(t *schema.Table, record []byte) (rows []map[string]string, rejection string, err error)
	// ConditionColumns validates a predicate on a table's rows, and returns the IDs of its columns by name. It may be nil.
	ConditionColumns func(t *schema.Table, where string) (map[string]uint32, error)
	// Memory is the pool that the HTTP requests of ordinary users are charged to; nil means unlimited.
	Memory *resource.Pool
	// Standalone is set if the process also runs the other roles.
	Standalone bool
	// TableNames returns the tables that a statement reads. It may be nil.
	TableNames func(sql string) ([]string, error)
	// RenameColumns renames columns in stored expressions. If it is nil, the columns of a table with
	// expressions cannot be renamed through the HTTP API.
	RenameColumns schema.ExpressionRenamer
	// QueryOffset returns the byte offset of the query that follows leading SET statements. If
	// QueryOffset is nil, the offset is assumed to be 0.
	QueryOffset func(sql string) int
	// ReadsOnly reports whether a statement is read-only and can be retried on another broker. If
	// ReadsOnly is nil, no statement is treated as read-only.
	ReadsOnly func(sql string) bool
	// BuildFile has a server build segments from files. It returns their names and warnings about
	// unused columns. If it is nil, file loads are rejected.
	BuildFile func(ctx context.Context, l *loads.FileLoad) (names, unused []string, err error)
	// FindPartitions returns, by column ID, the partitions that a segment's values fall into. If it
	// is nil, loaded segments get no partition pruning.
	FindPartitions func(fsys vfs.FS, path string, t *schema.Table) (map[uint32]*segment.Partitions, error)
	// OpenFile opens a file that an API request refers to by URI. If it is nil, such requests are
	// rejected.
	OpenFile func(ctx context.Context, uri string) (io.ReadCloser, error)
	// FindFiles lists the input files that a table's batch ingestion config refers to. If it is
	// nil, such files are not loaded.
	FindFiles func(ctx context.Context, s schema.BatchSource) ([]loads.BatchFile, error)
	// Suggest infers a table definition from a local file or an s3:// URI. If stream is set, the
	// file holds sample records and the table consumes that stream. It may be nil.
	Suggest    func(ctx context.Context, table, path string, stream map[string]string) (*tableapi.Suggestion, error)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

func (c *Config) setDefaults() {
	if c.KeyCheck == 0 {
		c.KeyCheck = keyring.DefaultCheckEvery
	}
	if c.ScrubInterval <= 0 {
		c.ScrubInterval = 5 * time.Minute
	}
	if c.TempFS == nil {
		c.TempFS = vfs.OS
	}
	if c.ArchiveFS == nil {
		c.ArchiveFS = c.TempFS
	}
	if c.Lease == 0 {
		c.Lease = DefaultLease
	}
	if c.ReassignGrace == 0 {
		c.ReassignGrace = DefaultReassignGrace
	}
	if c.TasksPeriod == 0 {
		c.TasksPeriod = tasksPeriod
	}
	if c.WholeCommits == 0 {
		c.WholeCommits = DefaultWholeCommits
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Registerer == nil {
		c.Registerer = prometheus.NewRegistry()
	}
	if c.AdvertiseHTTP == "" && c.HTTPListener != nil {
		c.AdvertiseHTTP = c.HTTPListener.Addr().String()
	}
	if c.AdvertiseGRPC == "" && c.GRPCListener != nil {
		c.AdvertiseGRPC = c.GRPCListener.Addr().String()
	}
	if c.AdvertiseRaft == "" && c.RaftListener != nil {
		c.AdvertiseRaft = c.RaftListener.Addr().String()
	}
	if c.ID == "" {
		c.ID = instanceID("Controller", c.AdvertiseHTTP)
	}
}

// validate reports all errors at once.
func (c *Config) validate() error {
	var errs []error
	if c.Secret == "" {
		errs = append(errs, errors.New("the cluster secret is missing"))
	}
	if c.DeepStore == nil {
		errs = append(errs, errors.New("the deep store is missing"))
	}
	if addrOf(c.GRPCListener, c.AdvertiseGRPC) == "" {
		errs = append(errs, errors.New("the gRPC address is missing"))
	}
	if c.RaftListener == nil {
		errs = append(errs, errors.New("the Raft listener is missing"))
	}
	if addrOf(c.HTTPListener, c.AdvertiseHTTP) == "" {
		errs = append(errs, errors.New("the HTTP address is missing"))
	}
	if len(c.Peers) > 0 && c.ID == "" {
		errs = append(errs, errors.New("the controller id is required when peers are specified"))
	}
	if _, in := c.Peers[c.ID]; len(c.Peers) > 0 && !in {
		errs = append(errs, fmt.Errorf("the peer list does not contain this controller's id %q", c.ID))
	}
	return errors.Join(errs...)
}

// joins reports whether this controller only joins a cluster and never bootstraps one.
func (c *Config) joins() bool { return len(c.Others) > 0 && len(c.Peers) == 0 }

// hasLog reports whether the data directory has a Raft log, or the seed of a restored cluster.
func (c *Config) hasLog() bool { return c.DataDir != "" && raft.HasState(recovery.RaftDir(c.DataDir)) }

// loadIdentity adopts the ID in an existing data directory, so that a controller stays the same
// voter when its address changes. With Peers, the configured ID must match instead.
func (c *Config) loadIdentity() error {
	if c.DataDir == "" || len(c.Peers) > 0 {
		return nil
	}
	id, err := raft.Identity(recovery.RaftDir(c.DataDir))
	if id != "" {
		c.ID = id
	}
	return err
}

func addrOf(l net.Listener, addr string) string {
	if l != nil {
		return l.Addr().String()
	}
	return addr
}

// instanceID builds an ID in Pinot's form from an address.
func instanceID(role, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return role + "_" + url.PathEscape(addr)
	}
	return role + "_" + host + "_" + port
}

// raftDial returns the dial function for Raft connections; nil means plain TCP.
func (c *Config) raftDial() func(addr string, timeout time.Duration) (net.Conn, error) {
	if c.Dial == nil || c.dial != nil {
		return c.dial
	}
	return func(addr string, timeout time.Duration) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		return c.Dial(ctx, addr)
	}
}

// DefaultWholeCommits is the default of Config.WholeCommits.
const DefaultWholeCommits = 20_000

// tasksPeriod is the default of Config.TasksPeriod.
const tasksPeriod = 20 * time.Second
