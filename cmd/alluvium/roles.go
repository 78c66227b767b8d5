package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/demo"
	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/node"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/settings"
)

// roleFlags are the flags of the commands that run roles.
type roleFlags struct {
	cfg                 node.Config
	logLevel, logFormat string
}

func (f *roleFlags) common(cmd *cobra.Command) {
	fs := cmd.Flags()
	settings.SecretVar(fs, &f.cfg.Secret, "cluster-secret", "secret that roles prove to each other (default: one made in the controller's data folder)")
	fs.StringVar(&f.cfg.ClusterCerts, "cluster-certs", "", "folder with ca.crt, tls.crt and tls.key (alluvium certs create): TLS on every port, mutual between roles")
	fs.StringVar(&f.cfg.ClusterTLS, "cluster-tls", "", "allow, prefer or require: the steps by which a running cluster gets there (default require, with --cluster-certs)")
	fs.StringVar(&f.cfg.TLSCert, "tls-cert", "", "PEM certificate that clients are shown, on the PostgreSQL wire and by HTTPS (default: that of --cluster-certs)")
	fs.StringVar(&f.cfg.TLSKey, "tls-key", "", "its PEM key")
	fs.StringVar(&f.cfg.IdentityFile, "identity-file", "", "YAML file of those who vouch for users: OpenID Connect, LDAP, authorities of client certificates")
	fs.StringVar(&f.cfg.EmergencyFile, "emergency-file", "", "file that 'alluvium emergency open' writes (default: emergency-access in the data folder; a broker alone has none)")
	fs.BoolVar(&f.cfg.ProtectMetrics, "protect-metrics", false, "let only users read /metrics")
	fs.StringVar(&f.cfg.Advertise, "advertise-host", "", "host name that other roles reach this process by (default: the listen address)")
	fs.StringSliceVar(&f.cfg.Tags, "tags", nil, "tags of this instance (default DefaultTenant)")
	fs.StringVar(&f.cfg.Pool, "pool", "", "fault domain of this instance, such as its zone: copies of a segment lie in different ones")
	fs.DurationVar(&f.cfg.DrainTime, "drain-time", 3*time.Second, "how long SIGTERM waits for running statements")
	fs.DurationVar(&f.cfg.LeaveTime, "leave-time", 0, "how long a stopping process still takes connections while its readiness fails: as long as a balancer needs to notice")
	fs.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	fs.StringVar(&f.logFormat, "log-format", "text", "text or json")
	fs.StringSliceVar(&f.cfg.SecretDirs, "secret-dirs", nil,
		"directories whose files table configs may name: ${file:/path}, key stores and privacy keys (default: secrets in the data directory, /run/secrets)")
	keyFlags(cmd, &f.cfg.Encryption)
	fs.DurationVar(&f.cfg.Encryption.CheckEvery, "key-check-interval", keyring.DefaultCheckEvery, "how often it is asked whether the keys in use can still be used, or again")
}

func (f *roleFlags) dataDir(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.cfg.DataDir, "data-dir", "data", "folder for everything that this process keeps")
}

func (f *roleFlags) controller(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.ControllerAddr, "controller-addr", "127.0.0.1:9000", "HTTP address of the controller: admin API and UI")
	fs.StringVar(&f.cfg.RaftAddr, "raft-addr", "127.0.0.1:9001", "Raft address of the controller")
	fs.StringVar(&f.cfg.ControllerGRPCAddr, "controller-grpc-addr", "127.0.0.1:9002", "gRPC address of the controller")
	settings.SecretVar(fs, &f.cfg.AdminPassword, "admin-password", "password of the user admin when the cluster is made")
}

func (f *roleFlags) broker(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.BrokerAddr, "broker-addr", "127.0.0.1:8099", "HTTP address of the broker")
	fs.StringVar(&f.cfg.PGAddr, "pg-addr", "127.0.0.1:5433", "PostgreSQL wire address of the broker")
	fs.StringVar(&f.cfg.CopyDir, "copy-dir", "", "folder that administrators' COPY … TO and FROM 'file:///…' and the batchConfigMaps of tables may reach (default: none; s3://bucket/prefix/ needs no folder)")
	fs.DurationVar(&f.cfg.SlowQueryThreshold, "slow-query-threshold", time.Second, "log statements that take at least this long; 0 disables the slow query log")
	fs.BoolVar(&f.cfg.LogConstants, "log-constants", false, "log statements with their constants, and error messages that can quote values")
	fs.BoolVar(&f.cfg.RequireTLS, "require-tls", false, "refuse plain-text PostgreSQL connections from other hosts")
}

func (f *roleFlags) spill(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.SpillDir, "spill-dir", "", "folder for joins, groups and sorts that memory_limit does not hold (default: spill in the data folder; of a broker alone, a folder among the system's temporary files)")
	fs.Int64Var(&f.cfg.SpillBytes, "spill-bytes", 0, "bytes that --spill-dir may take; negative for none (default half of what is free)")
}

func (f *roleFlags) server(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.ServerAddr, "server-addr", "127.0.0.1:8098", "gRPC address of the server")
	fs.StringVar(&f.cfg.ServerHTTPAddr, "server-http-addr", "127.0.0.1:8097", "HTTP address of the server")
	fs.StringSliceVar(&f.cfg.SecretEnv, "secret-env", []string{"ALLUVIUM_SECRET_", "KAFKA_", "KINESIS_", "SASL_"},
		"beginnings of the environment variables that stream configs may refer to by ${env:NAME}")
	fs.Int64Var(&f.cfg.MaxConsumingBytes, "max-consuming-bytes", 0, "memory of all consuming segments before they are sealed early (default an eighth of the machine's memory, at most 4 GiB)")
	fs.DurationVar(&f.cfg.ScrubInterval, "scrub-interval", 0, "how often segment files and their copies in the deep store are looked after; negative for never (default 5m)")
	fs.Int64Var(&f.cfg.ScrubBytes, "scrub-bytes", 0, "bytes of them read in a second to compare checksums (default 8 MiB)")
	fs.IntVar(&f.cfg.Workers, "query-workers", 0, "goroutines that help queries (default: one less than the cores)")
	fs.Int64Var(&f.cfg.CacheBytes, "cache-bytes", 0, "memory for what is kept between queries: results over sealed segments, numbers of texts, matches; negative for none; unpacked texts may take half as much again, the keys of temporal tables as much again (default an eighth of the memory, of which all but 512 MiB is for these keys)")
	fs.Int64Var(&f.cfg.BlockMemoryBytes, "block-cache-memory-bytes", 0, "memory for parts of segments that are read from the deep store (default an eighth of the memory)")
	fs.Int64Var(&f.cfg.BlockDiskBytes, "block-cache-disk-bytes", 0, "room for such parts in the data folder; negative for none (default a tenth of its disk, at most 10 GiB)")
	fs.Int64Var(&f.cfg.Encryption.DecryptedBytes, "decrypted-bytes", 0, "memory for the columns of encrypted segment files, which are decrypted once (default a quarter of the memory)")
}

// deepStore is needed by servers, and by controllers for batch loads.
func (f *roleFlags) deepStore(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.DeepStore, "deep-store", "", "file:///dir or s3://bucket/prefix, the same for servers and controllers (default: deep-store in the data folder; a controller alone has none and refuses batch loads)")
	f.s3(cmd)
	acceptClearFlag(cmd, &f.cfg.Encryption)
}

func (f *roleFlags) s3(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.cfg.S3Endpoint, "s3-endpoint", "", "S3 endpoint other than AWS's")
}

func (f *roleFlags) minion(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.cfg.TaskUnits, "task-units", 1, "pieces of background tasks (merges, purges, …) that are worked on at once")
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
	f.cfg.CommandLine = settings.Shown(os.Args, cmd.Flags())
	n, err := start(cmd.Context(), f.cfg)
	if err != nil {
		return err
	}
	err = n.Wait(cmd.Context())
	log.Info("stopping")
	n.Close()
	return err
}

// prepare readies this process to run roles.
func (f *roleFlags) prepare() (err error) {
	if f.cfg.Logger, err = obs.NewLogger(f.logLevel, f.logFormat); err != nil {
		return fmt.Errorf("--log-level: %w", err)
	}
	hideFiles()
	resource.SpareProcessor()
	return nil
}

// standalone are the flags of a process with all roles.
func (f *roleFlags) standalone(cmd *cobra.Command) {
	f.common(cmd)
	f.dataDir(cmd)
	f.controller(cmd)
	f.broker(cmd)
	f.server(cmd)
	f.spill(cmd)
	f.deepStore(cmd)
	f.minion(cmd)
}

func newStandalone() *cobra.Command {
	f := &roleFlags{}
	var live demo.LiveOptions
	cmd := &cobra.Command{
		Use: "standalone", Short: "Run all roles in one process", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.run(cmd, startStandalone(cmd.OutOrStdout(), live))
		},
	}
	f.standalone(cmd)
	cmd.Flags().BoolVar(&f.cfg.Demo, "demo", false, "add a stream with generated events; loopback needs no password unless one is set")
	cmd.Flags().StringVar(&live.Kind, "stream", demo.KindKafka, "stream of the demo: kafka (embedded) or kinesis")
	cmd.Flags().StringVar(&live.Endpoint, "stream-endpoint", "", "Kinesis endpoint for --stream kinesis")
	cmd.Flags().IntVar(&live.Rate, "demo-rate", 3000, "events per second of the demo")
	return cmd
}

func newController() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "controller", Short: "Run a controller", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartController) },
	}
	f.common(cmd)
	f.dataDir(cmd)
	f.controller(cmd)
	f.deepStore(cmd)
	cmd.Flags().StringSliceVar(&f.cfg.Peers, "peers", nil, "voters of a new cluster, this one included: id=raft-address=grpc-address")
	cmd.Flags().StringSliceVar(&f.cfg.Join, "join", nil, "gRPC addresses of a cluster's controllers: with an empty data folder this one waits to be added (alluvium controller add)")
	cmd.Flags().DurationVar(&f.cfg.ForgetAfter, "forget-after", 0, "how long a broker, server or minion that holds nothing may be silent until it is forgotten: for machines that come and go (default: for ever)")
	cmd.AddCommand(newRecover(), newRecoverQuorum())
	cmd.AddCommand(newImport(), newExport())
	addControllerVerbs(cmd)
	return cmd
}

func newBroker() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "broker", Short: "Run a broker", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartBroker) },
	}
	f.common(cmd)
	f.broker(cmd)
	cmd.Flags().StringVar(&f.cfg.TLSDir, "tls-dir", "", "folder in which a self-signed certificate is made and kept, where there is no --tls-cert")
	f.s3(cmd)
	f.spill(cmd)
	f.controllers(cmd)
	return cmd
}

func newServer() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "server", Short: "Run a server", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartServer) },
	}
	f.common(cmd)
	f.dataDir(cmd)
	f.server(cmd)
	f.spill(cmd)
	f.deepStore(cmd)
	f.controllers(cmd)
	return cmd
}

func newMinion() *cobra.Command {
	f := &roleFlags{}
	cmd := &cobra.Command{
		Use: "minion", Short: "Run a minion: it merges segments and does other work in the background", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, node.StartMinion) },
	}
	f.common(cmd)
	f.dataDir(cmd)
	f.minion(cmd)
	f.deepStore(cmd)
	f.controllers(cmd)
	cmd.Flags().StringVar(&f.cfg.MinionAddr, "minion-addr", "127.0.0.1:9514", "HTTP address of the minion: health and metrics")
	return cmd
}
