package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/internal/audit/sink"
	"github.com/alluviumdb/alluvium/internal/certs"
	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Defaults of Config.
const (
	DefaultLease         = 10 * time.Second
	DefaultReassignGrace = 30 * time.Second
	DefaultLoadExpiry    = 24 * time.Hour
	DefaultRetiredKeep   = 15 * time.Minute
)

// Config configures a Controller.
type Config struct {
	// ID is the instance id, in Pinot's form Controller_<host>_<port>. Empty
	// means one made from the HTTP listener's address. A data folder keeps the
	// id that it was made with.
	ID string
	// DataDir holds the Raft log and snapshots. Empty keeps everything in
	// memory, for tests.
	DataDir string
	// CheckDisk, if not nil, returns an error while DataDir is not writable. It must not block.
	CheckDisk func() error
	// HTTPListener and GRPCListener are where the caller serves Handler and
	// RegisterGRPC; only their addresses are used. RaftListener is owned and
	// served by the controller. RaftAddr is listened on when there is none.
	HTTPListener, GRPCListener, RaftListener net.Listener
	RaftAddr                                 string
	// AdvertiseHTTP, AdvertiseGRPC and AdvertiseRaft are what others dial;
	// empty means the listener's own address.
	AdvertiseHTTP, AdvertiseGRPC, AdvertiseRaft string
	// Peers are the voters of a new cluster, id to Raft address, this one
	// included. Empty means that this controller is the only voter. It counts
	// only while DataDir is empty.
	Peers map[string]string
	// Others are gRPC addresses of the other controllers. With them a controller
	// whose DataDir is empty asks before it makes a cluster of its Peers: one that
	// exists takes it in again. Without Peers it waits until it is added.
	Others []string
	// Secret is the cluster secret, by which roles know each other.
	Secret string
	// Dial opens connections to other roles; nil means plain TCP.
	Dial certs.Dialer
	// AdminPassword is the password of the user admin, set when the cluster is
	// made. It may be empty with Demo.
	AdminPassword string
	// Demo lets loopback HTTP requests pass without password as long as the
	// cluster has no user.
	Demo bool
	// Version is the version of the program, for /version.
	Version string
	// Lease is how long a heartbeat counts; zero means DefaultLease.
	Lease time.Duration
	// ReassignGrace is how long after its lease ended a server's segments are
	// given to others; zero means DefaultReassignGrace. The cluster setting
	// of the same name overrides it.
	ReassignGrace time.Duration
	// ForgetAfter is after how long an instance that is silent and holds nothing is
	// forgotten; zero means never.
	ForgetAfter time.Duration
	// DeepStore is where staged segments of batch loads are put. Without one
	// loads are refused. The caller closes it.
	DeepStore objstore.Store
	// Keys, if not nil, encrypt the log and its snapshots, and let tables have keys.
	Keys *keyring.Ring
	// KeyCheck is how often the leader asks whether the keys of tables can be used; zero means keyring.DefaultCheckEvery.
	KeyCheck time.Duration
	// TempFS holds files on their way: uploads, samples, the state for the deep store. nil means the operating system's.
	TempFS vfs.FS
	// Meter counts what is put into the deep store for tables; nil counts nothing.
	Meter *metering.Meter
	// AuditSinks say how receivers of the audit trail are reached.
	AuditSinks sink.Options
	// LoadExpiry is how long an open load may rest before it is aborted; zero
	// means DefaultLoadExpiry. RetiredKeep is how long replaced segments are
	// kept for snapshots; zero means DefaultRetiredKeep. The
	// cluster settings of the same names override both.
	LoadExpiry, RetiredKeep time.Duration
	// TasksPeriod is how often the leader looks for background work; zero means 20 s.
	TasksPeriod time.Duration
	// WholeCommits is how many of the latest commits of temporal tables the state keeps whole at least; zero
	// means DefaultWholeCommits.
	WholeCommits int
	// Now is the clock; nil means time.Now. It is used for decisions that are
	// proposed, never while they are applied.
	Now func() time.Time
	// ElectionTimeout overrides the Raft timeouts; zero means 1 s, or 100 ms
	// for a single voter.
	ElectionTimeout time.Duration
	// dial is raft.Config.Dial, for tests. It takes precedence over Dial.
	dial func(addr string, timeout time.Duration) (net.Conn, error)
	// CheckTable refuses table configs for reasons that only the query engine
	// knows, such as aggregations that do not exist; nil checks nothing more.
	CheckTable func(*schema.Table) error
	// PreviewRecord returns the rows that a record yields, or why it is rejected. If it is nil,
	// records cannot be previewed.
	PreviewRecord func(t *schema.Table, record []byte) (rows []map[string]string, rejection string, err error)
	// CheckCondition refuses what is no condition about the rows of a table; nil checks
	// nothing before the rows are looked for.
	CheckCondition func(t *schema.Table, where string) error
	// TableNames returns the names of the tables that SQL reads; nil knows none.
	TableNames func(sql string) ([]string, error)
	// RenameColumns renames columns in stored expressions. If it is nil, the columns of a table with
	// expressions cannot be renamed through the HTTP API.
	RenameColumns schema.ExpressionRenamer
	// QueryOffset returns the byte offset of the query that follows leading SET statements. If it is
	// nil, the query is assumed to start the text.
	QueryOffset func(sql string) int
	// WithDefaultLimit adds a LIMIT to a query that has none. If it is nil, materialized views cannot
	// be refreshed.
	WithDefaultLimit func(sql string, limit int64) string
	// ReadsOnly tells whether SQL changes nothing, so that another broker may run it
	// again when one was lost that ran it; nil means that it may not.
	ReadsOnly func(sql string) bool
	// BuildFile builds the segments of a file and returns their names, and the columns
	// that the table lacks; nil refuses files.
	BuildFile func(ctx context.Context, l *FileLoad) (names, unused []string, err error)
	// FindPartitions tells which partitions the values of a segment file lie in;
	// nil means that brokers do not know those of loaded segments.
	FindPartitions func(fsys vfs.FS, path string, t *schema.Table) (map[uint32]*segment.Partitions, error)
	// OpenFile reads the file at an address that a request names; nil refuses to.
	OpenFile func(ctx context.Context, uri string) (io.ReadCloser, error)
	// FindFiles lists the files that a table's config names; nil means that none are loaded.
	FindFiles func(ctx context.Context, s schema.BatchSource) ([]BatchFile, error)
	// Suggest proposes a table for a local file or an s3:// address; nil refuses to. With the
	// settings of a stream it is a table that reads it, and the file holds some of its records.
	Suggest    func(ctx context.Context, table, path string, stream map[string]string) (*Suggestion, error)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// setDefaults fills what is unset.
func (c *Config) setDefaults() {
	if c.KeyCheck == 0 {
		c.KeyCheck = keyring.DefaultCheckEvery
	}
	if c.TempFS == nil {
		c.TempFS = vfs.OS
	}
	if c.Lease == 0 {
		c.Lease = DefaultLease
	}
	if c.ReassignGrace == 0 {
		c.ReassignGrace = DefaultReassignGrace
	}
	if c.LoadExpiry == 0 {
		c.LoadExpiry = DefaultLoadExpiry
	}
	if c.TasksPeriod == 0 {
		c.TasksPeriod = tasksPeriod
	}
	if c.WholeCommits == 0 {
		c.WholeCommits = DefaultWholeCommits
	}
	if c.RetiredKeep == 0 {
		c.RetiredKeep = DefaultRetiredKeep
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
	if c.AdvertiseRaft == "" {
		c.AdvertiseRaft = addrOf(c.RaftListener, c.RaftAddr)
	}
	if c.ID == "" {
		c.ID = instanceID("Controller", c.AdvertiseHTTP)
	}
}

// validate reports all faults at once.
func (c *Config) validate() error {
	var errs []error
	if c.Secret == "" {
		errs = append(errs, errors.New("the cluster secret is missing"))
	}
	if addrOf(c.GRPCListener, c.AdvertiseGRPC) == "" {
		errs = append(errs, errors.New("the gRPC address is missing"))
	}
	if addrOf(c.RaftListener, c.RaftAddr) == "" {
		errs = append(errs, errors.New("the Raft address is missing"))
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

// joins tells that this controller never makes a cluster.
func (c *Config) joins() bool { return len(c.Others) > 0 && len(c.Peers) == 0 }

// keepIdentity takes over the id of an existing data folder: a controller that
// moves to other addresses stays the voter that it was. With peers the id is
// part of the configuration and must be the same.
func (c *Config) keepIdentity() error {
	if c.DataDir == "" || len(c.Peers) > 0 {
		return nil
	}
	id, err := raft.Identity(raftDir(c.DataDir))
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

// ParsePeers reads "id=host:port,id=host:port,…", the Raft addresses of the
// voters.
func ParsePeers(s string) (map[string]string, error) {
	peers := map[string]string{}
	for _, p := range strings.Split(s, ",") {
		if p = strings.TrimSpace(p); p == "" {
			continue
		}
		id, addr, ok := strings.Cut(p, "=")
		if _, _, err := net.SplitHostPort(addr); !ok || id == "" || err != nil {
			return nil, fmt.Errorf("invalid peer %q: expected id=host:port", p)
		}
		if peers[id] != "" {
			return nil, fmt.Errorf("peer %q is specified more than once", id)
		}
		peers[id] = addr
	}
	return peers, nil
}

// instanceID makes an id in Pinot's form from an address.
func instanceID(role, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return role + "_" + url.PathEscape(addr)
	}
	return role + "_" + host + "_" + port
}

// raftDial returns how Raft opens its connections; nil means plain TCP.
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
