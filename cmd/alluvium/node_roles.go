package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/admincmd"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/node/demo"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// roleFlags are the flags of the commands that start node roles, such as the controller, broker and
// server.
type roleFlags struct {
	cfg                 node.Config
	logLevel, logFormat string
}

func (f *roleFlags) common(cmd *cobra.Command) {
	fs := cmd.Flags()
	settings.SecretVar(fs, &f.cfg.Secret, "cluster-secret",
		"shared secret that nodes use to authenticate each other (default: generated in the controller's data directory)")
	fs.StringVar(&f.cfg.ClusterCerts, "cluster-certs", "",
		"directory with ca.crt, tls.crt and tls.key (see alluvium certs create); enables TLS on every port and mutual TLS between nodes")
	fs.StringVar(&f.cfg.ClusterTLS, "cluster-tls", "",
		"TLS mode between nodes: allow, prefer or require. To enable TLS on a running cluster, apply the three modes in that order (default: "+
			"require, if --cluster-certs is set)")
	fs.StringVar(&f.cfg.TLSCert, "tls-cert", "", "PEM certificate that is presented to PostgreSQL and HTTPS clients (default: the one in --cluster-certs)")
	fs.StringVar(&f.cfg.TLSKey, "tls-key", "", "PEM private key for --tls-cert")
	fs.StringVar(&f.cfg.IdentityFile, "identity-file", "", "YAML file of identity providers: OpenID Connect, LDAP and client certificate CAs")
	fs.StringVar(&f.cfg.EmergencyFile, "emergency-file", "",
		"file written by 'alluvium emergency open' (default: emergency-access in the data directory). A broker that runs as a separate process has no default")
	fs.BoolVar(&f.cfg.ProtectMetrics, "protect-metrics", false, "require the MONITOR privilege for /metrics")
	fs.StringVar(&f.cfg.Advertise, "advertise-host", "", "host name that other nodes use to reach this process (default: the listen address)")
	fs.StringSliceVar(&f.cfg.Tags, "tags", nil, "tags of this instance (default DefaultTenant)")
	fs.StringVar(&f.cfg.Pool, "pool", "",
		"failure domain of this instance, such as its availability zone; replicas of a segment are placed in different domains")
	fs.DurationVar(&f.cfg.DrainTime, "drain-time", 3*time.Second, "how long to wait for running statements and open transactions after SIGTERM")
	fs.DurationVar(&f.cfg.LeaveTime, "leave-time", 0,
		"how long to keep accepting connections at shutdown. The readiness check fails during this time, so that load balancers can stop sending traffic")
	fs.StringVar(&f.logLevel, "log-level", "info", "log level: debug, info, warn or error")
	fs.StringVar(&f.logFormat, "log-format", "text", "log format: text or json")
	fs.StringSliceVar(&f.cfg.SecretDirs, "secret-dirs", nil,
		"directories from which table configs can read secrets. This applies to ${file:/path} references, key stores and privacy keys (default: "+
			"/run/secrets and the secrets subdirectory of the data directory)")
	addEncryptionFlags(cmd, &f.cfg.Encryption)
	fs.StringVar(&f.cfg.SigningKey, "signing-key", "",
		"ECDSA P-256 signing key, as file:<path> or aws-kms:<ID, ARN or alias/name>. "+
			"Controllers use it to sign the commit log of bitemporal tables. Brokers use it to sign query receipts")
	fs.DurationVar(&f.cfg.Encryption.CheckEvery, "key-check-interval", keyring.DefaultCheckEvery,
		"interval between checks that the encryption keys are accessible")
}

func (f *roleFlags) dataDir(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.cfg.DataDir, "data-dir", "data", "directory for this process's data")
}

func (f *roleFlags) controller(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.ControllerAddr, "controller-addr", "127.0.0.1:9000", "HTTP listen address of the controller (admin API and console)")
	fs.StringVar(&f.cfg.RaftAddr, "raft-addr", "127.0.0.1:9001", "Raft listen address of the controller")
	fs.StringVar(&f.cfg.ControllerGRPCAddr, "controller-grpc-addr", "127.0.0.1:9002", "gRPC listen address of the controller")
	settings.SecretVar(fs, &f.cfg.AdminPassword, "admin-password", "initial password of the admin user, set when the cluster is created")
}

func (f *roleFlags) broker(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.BrokerAddr, "broker-addr", "127.0.0.1:8099", "HTTP listen address of the broker")
	fs.StringVar(&f.cfg.PGAddr, "pg-addr", "127.0.0.1:5433", "PostgreSQL listen address of the broker")
	fs.StringVar(&f.cfg.CopyDir, "copy-dir", "",
		"local directory that COPY statements can access. File loads defined in a table's batchConfigMaps can also read from it. "+
			"Only administrators can use COPY with file:// paths. This flag is not needed for s3:// paths (default: none)")
	fs.DurationVar(&f.cfg.SlowQueryThreshold, "slow-query-threshold", time.Second, "log statements that take at least this long; 0 disables the slow query log")
	fs.BoolVar(&f.cfg.LogConstants, "log-constants", false,
		"include constants in logged statements, and log error messages even though they can contain data values")
	fs.BoolVar(&f.cfg.RequireTLS, "require-tls", false, "reject unencrypted PostgreSQL connections from other hosts")
}

func (f *roleFlags) spill(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.SpillDir, "spill-dir", "",
		"directory where joins, aggregations and sorts spill when they exceed memory_limit. "+
			"The default is the spill subdirectory of the data directory. A broker that runs as a separate process defaults to a temporary directory")
	fs.Int64Var(&f.cfg.SpillBytes, "spill-bytes", 0,
		"maximum size of --spill-dir in bytes; a negative value disables spilling (default: half of the free space)")
}

func (f *roleFlags) server(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.ServerAddr, "server-addr", "127.0.0.1:8098", "gRPC listen address of the server")
	fs.StringVar(&f.cfg.ServerHTTPAddr, "server-http-addr", "127.0.0.1:8097", "HTTP listen address of the server")
	fs.StringSliceVar(&f.cfg.SecretEnv, "secret-env", []string{"ALLUVIUM_SECRET_", "KAFKA_", "KINESIS_", "SASL_"},
		"prefixes of the environment variables that stream configs may reference as ${env:NAME}")
	fs.Int64Var(&f.cfg.MaxConsumingBytes, "max-consuming-bytes", 0,
		"memory limit for all consuming segments combined; when it is exceeded, segments are sealed early (default: 1/8 of memory)")
	fs.DurationVar(&f.cfg.ScrubAge, "scrub-age", 0, "time after which the checksum of an unchanged segment file is verified again (default 168h)")
	fs.Int64Var(&f.cfg.ScrubBytes, "scrub-bytes", 0, "maximum bytes per second that integrity checks read (default 8 MiB)")
	fs.IntVar(&f.cfg.Workers, "query-workers", 0, "number of query worker goroutines (default: the number of CPU cores minus 1)")
	fs.Int64Var(&f.cfg.CacheBytes, "cache-bytes", 0,
		"size of the query cache in bytes; a negative value disables it. Two other caches are sized from this value. "+
			"The cache of decompressed strings is half as large, and the cache of bitemporal key indexes is equally large. "+
			"By default, the query cache gets 1/8 of memory, up to 512 MiB. That upper limit does not apply to the key indexes")
	fs.Int64Var(&f.cfg.BlockMemoryBytes, "block-cache-memory-bytes", 0,
		"size of the in-memory cache of blocks read from the deep store (default: 1/8 of memory)")
	fs.Int64Var(&f.cfg.BlockDiskBytes, "block-cache-disk-bytes", 0,
		"size of the on-disk cache of blocks read from the deep store; a negative value disables it (default: 1/10 of the disk, at most 10 GiB)")
	fs.Int64Var(&f.cfg.Encryption.DecryptedBytes, "decrypted-bytes", 0, "size of the cache of decrypted segment columns (default: 1/4 of memory)")
}

func (f *roleFlags) scrub(cmd *cobra.Command) {
	cmd.Flags().DurationVar(&f.cfg.ScrubInterval, "scrub-interval", 0,
		"interval between checks for missing or modified segment files, on a server's disk or by the leading controller in the deep store; "+
			"a negative value disables a server's checks and repairs (default 5m)")
}

// deepStore adds the flags for the deep store, the object store that holds the durable copy of
// segments and of large writes. Brokers learn its location from the controllers.
func (f *roleFlags) deepStore(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.DeepStore, "deep-store", "",
		"location of the deep store, as file:///dir or s3://bucket/prefix. Controllers, servers and minions must use the same location. "+
			"It is required, except that a standalone process defaults to the deep-store subdirectory of its data directory")
	f.s3(cmd)
	addAcceptClearFlag(cmd, &f.cfg.Encryption)
}

func (f *roleFlags) s3(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.cfg.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible object store")
}

func (f *roleFlags) minion(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.cfg.MaxSubtasks, "task-units", 1, "number of background subtasks, such as merges and purges, to run concurrently")
}

func (f *roleFlags) controllers(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.cfg.Controllers, "controllers", nil, "gRPC addresses of the controllers")
}

func (f *roleFlags) run(cmd *cobra.Command, start func(context.Context, node.Config) (*node.Node, error)) error {
	if err := f.prepare(); err != nil {
		return err
	}
	log := f.cfg.Logger
	f.cfg.Flags = settings.Dump(cmd.Flags())
	f.cfg.CommandLine = settings.RedactArgs(os.Args, cmd.Flags())
	n, err := start(cmd.Context(), f.cfg)
	if err != nil {
		return err
	}
	err = n.Wait(cmd.Context())
	log.Info("stopping")
	n.Close()
	return err
}

// prepare creates the logger and applies the process-wide settings that all roles need.
func (f *roleFlags) prepare() (err error) {
	if f.cfg.Logger, err = obs.NewLogger(f.logLevel, f.logFormat); err != nil {
		return fmt.Errorf("--log-level: %w", err)
	}
	restrictUmask()
	resource.SpareProcessor()
	resource.AllowPacing()
	f.cfg.GuardHeap = true
	return nil
}

// standalone adds the flags of all roles.
func (f *roleFlags) standalone(cmd *cobra.Command) {
	f.common(cmd)
	f.dataDir(cmd)
	f.controller(cmd)
	f.broker(cmd)
	f.server(cmd)
	f.scrub(cmd)
	f.spill(cmd)
	f.deepStore(cmd)
	f.minion(cmd)
}

func newStandalone() *cobra.Command {
	f := &roleFlags{}
	var live demo.LiveOptions
	cmd := &cobra.Command{
		Use: "standalone", Short: "Run a controller, broker, server and minion in one process", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.run(cmd, startStandalone(cmd.OutOrStdout(), live))
		},
	}
	f.standalone(cmd)
	cmd.Flags().BoolVar(&f.cfg.Demo, "demo", false, "ingest a generated event stream; local connections need no password unless one is set")
	cmd.Flags().StringVar(&live.Kind, "stream", demo.KindKafka, "stream type for --demo: kafka (embedded) or kinesis")
	cmd.Flags().StringVar(&live.Endpoint, "stream-endpoint", "", "Kinesis endpoint for --stream kinesis")
	cmd.Flags().IntVar(&live.Rate, "demo-rate", 3000, "events per second for --demo")
	return cmd
}

func newController() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "controller", Short: "Run a controller, or manage the cluster's controllers", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartController) },
	}
	f.common(cmd)
	f.dataDir(cmd)
	f.controller(cmd)
	f.scrub(cmd)
	f.deepStore(cmd)
	cmd.Flags().StringSliceVar(&f.cfg.Peers, "peers", nil, "all controllers of a new cluster, including this one, each as id=raft-address=grpc-address")
	cmd.Flags().StringSliceVar(&f.cfg.Join, "join", nil,
		"gRPC addresses of an existing cluster's controllers. "+
			"If its data directory is empty, this controller waits until you add it with 'alluvium controller add'")
	cmd.Flags().DurationVar(&f.cfg.ForgetAfter, "forget-after", 0,
		"unregister a broker, server or minion if it has sent no heartbeat for this long and holds no data (default: never)")
	cmd.AddCommand(newStateImport())
	admincmd.AddControllerCommands(cmd)
	return cmd
}

func newBroker() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "broker", Short: "Run a broker, which plans and routes queries", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartBroker) },
	}
	f.common(cmd)
	f.broker(cmd)
	cmd.Flags().StringVar(&f.cfg.TLSDir, "tls-dir", "", "directory in which to create and store a self-signed certificate if --tls-cert is not set")
	f.s3(cmd)
	f.spill(cmd)
	f.controllers(cmd)
	return cmd
}

func newServer() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "server", Short: "Run a server, which ingests, stores and scans segments", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartServer) },
	}
	f.common(cmd)
	f.dataDir(cmd)
	f.server(cmd)
	f.scrub(cmd)
	f.spill(cmd)
	f.deepStore(cmd)
	f.controllers(cmd)
	return cmd
}

func newMinion() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "minion", Short: "Run a minion, which performs compaction and other background tasks", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartMinion) },
	}
	f.common(cmd)
	f.dataDir(cmd)
	f.minion(cmd)
	f.deepStore(cmd)
	f.controllers(cmd)
	cmd.Flags().StringVar(&f.cfg.MinionAddr, "minion-addr", "127.0.0.1:9514", "HTTP listen address of the minion (health and metrics)")
	return cmd
}

// prepareDemoNode applies the process-wide settings that a node needs. It returns the default
// config of `alluvium standalone`, with a logger that prints only errors.
func prepareDemoNode() (node.Config, error) {
	f := &roleFlags{}
	f.standalone(&cobra.Command{}) // registering the flags sets their defaults
	f.logLevel = "error"
	err := f.prepare()
	return f.cfg, err
}
