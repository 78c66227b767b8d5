package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/burst"
)

// benchKfake returns the command that runs an in-memory Kafka broker. The broker gets its own
// process so that its CPU time is not charged to the process under test.
func benchKfake() *cobra.Command {
	return &cobra.Command{
		Use: "kfake", Short: "Serve an in-memory Kafka stand-in for the other benchmarks", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.ServeKfake(cmd.Context()) },
	}
}

func benchIngest() *cobra.Command {
	o := bench.IngestOptions{}
	cmd := &cobra.Command{
		Use: "ingest", Short: "Measure ingestion throughput from a Kafka backlog", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Ingest(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	cmd.Flags().IntVar(&o.Rows, "rows", 4_000_000, "records in the backlog")
	cmd.Flags().IntVar(&o.Partitions, "partitions", 2, "number of topic partitions")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	return cmd
}

func benchInsert() *cobra.Command {
	o := bench.InsertOptions{}
	cmd := &cobra.Command{
		Use: "insert", Short: "Measure concurrent single-row INSERTs, COPY and HTTP ingestion", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Insert(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	cmd.Flags().IntVar(&o.Clients, "clients", 32, "number of concurrent clients")
	cmd.Flags().DurationVar(&o.Length, "length", 10*time.Second, "duration of each INSERT and HTTP measurement")
	cmd.Flags().IntVar(&o.Rows, "rows", 5_000_000, "number of rows to load with COPY")
	return cmd
}

func benchDeepStoreWrites() *cobra.Command {
	o := bench.DeepStoreWritesOptions{}
	cmd := &cobra.Command{
		Use: "s3-writes", Short: "Measure write latency, freshness and the number of PUTs with a slow deep store", Args: cobra.NoArgs,
		Long: `Measure write latency, freshness and the number of PUTs with a slow deep store.

Run scripts/services/versitygw.sh start DIR PORT to start an S3 server, and pass its address with --s3.
Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The data is deleted afterwards.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Tables < 1 || o.Length <= 0 {
				return errors.New("--tables and --length must be positive")
			}
			return bench.DeepStoreWrites(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Endpoint, "s3", "http://127.0.0.1:18070", "endpoint of an S3 server")
	f.StringVar(&o.Bucket, "bucket", "alluvium", "S3 bucket")
	f.DurationVar(&o.Latency, "latency", 30*time.Millisecond, "latency to add to each S3 request")
	f.DurationVar(&o.Length, "length", 10*time.Second, "duration of each measurement except COPY")
	f.IntVar(&o.Rows, "rows", 2_000_000, "number of rows to load with COPY")
	f.IntVar(&o.Tables, "tables", 300, "number of tables that receive a trickle of writes")
	f.StringVar(&o.Kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	return cmd
}

func benchUpsert() *cobra.Command {
	o, rows := bench.UpsertOptions{}, []int(nil)
	cmd := &cobra.Command{
		Use: "upsert", Short: "Compare upsert and append-only tables: throughput, memory and restart time", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Upserts(cmd.Context(), cmd.OutOrStdout(), o, rows)
		},
	}
	cmd.Flags().IntSliceVar(&rows, "rows", []int{4_000_000}, "backlog sizes to measure, in records")
	cmd.Flags().IntVar(&o.Keys, "keys", 1_000_000, "number of distinct keys")
	cmd.Flags().IntVar(&o.Partitions, "partitions", 2, "number of topic partitions")
	cmd.Flags().IntVar(&o.Rounds, "rounds", 2, "number of rounds, alternating between the two tables")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	return cmd
}

func benchBurst() *cobra.Command {
	o, kafka := burst.Options{}, ""
	cmd := &cobra.Command{
		Use: "burst", Short: "Measure a burst of nested records into a temporal table", Args: cobra.NoArgs,
		Long: `Measure throughput, report latency and freshness during a burst of nested records into a
temporal table.

To use a real broker, run scripts/services/kafka.sh start DIR PORT and pass its address with --kafka.
--cores requires root, for cgroups.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			run := burst.Run
			if o.Rate > 0 {
				run = burst.Autoscale
			}
			return bench.WithBurstEnv(cmd.Context(), kafka, func(env burst.Env) error { return run(cmd.Context(), cmd.OutOrStdout(), env, o) })
		},
	}
	cmd.Flags().IntVar(&o.Records, "records", 1_000_000, "number of records, each with 10 rows")
	cmd.Flags().IntVar(&o.Indices, "indices", 50_000, "number of indices, each with 10 keys and one record per day")
	cmd.Flags().IntSliceVar(&o.Servers, "servers", []int{1}, "cluster sizes to measure, such as 1,2,4")
	cmd.Flags().IntVar(&o.Partitions, "partitions", 4, "number of Kafka partitions or Kinesis shards")
	cmd.Flags().IntVar(&o.Buckets, "buckets", 1, "number of buckets of the table")
	cmd.Flags().Float64Var(&o.Cores, "cores", 0, "CPU cores per server (default: run a standalone process without a limit)")
	cmd.Flags().StringVar(&o.Stream, "stream", "kafka", "stream to read: kafka or kinesis")
	cmd.Flags().IntVar(&o.Rate, "autoscale-rate", 0,
		"instead of a backlog, send this many records per second while a schedule scales from 1 to --servers and back")
	cmd.Flags().StringVar(&kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	return cmd
}

func benchRemote() *cobra.Command {
	o, mb, ratio := bench.RemoteOptions{}, int64(0), int64(0)
	cmd := &cobra.Command{
		Use: "remote", Short: "Measure cold and warm queries on a table in S3 and compare with DuckDB", Args: cobra.NoArgs,
		Long: `Measure cold and warm queries on a table in S3 that is much larger than the cache, and compare
with DuckDB on Parquet.

Run scripts/services/versitygw.sh start DIR PORT to start an S3 server, and pass its address with --s3.
Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The server needs space for
twice the size of the table. The data is deleted afterwards.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Bytes = mb << 20
			o.CacheBytes = o.Bytes / max(ratio, 1)
			return bench.Remote(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Endpoint, "s3", "http://127.0.0.1:18070", "endpoint of an S3 server")
	f.StringVar(&o.Bucket, "bucket", "alluvium", "S3 bucket")
	f.Int64Var(&mb, "mb", 20<<10, "total size of the table's segments in MiB")
	f.Int64Var(&ratio, "ratio", 20, "ratio of the table size to the block cache size (memory plus disk)")
	f.DurationVar(&o.Latency, "latency", 30*time.Millisecond, "latency to add to each S3 request")
	f.DurationVar(&o.Length, "length", 20*time.Second, "how long each engine repeats each query, cold and then warm")
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with duckdb installed; the httpfs extension is installed if it is missing")
	f.StringVar(&o.Peers, "peers", "bench/peers", "directory of the scripts that run the other engines")
	return cmd
}

func benchMarketplace() *cobra.Command {
	o := bench.MarketplaceOptions{}
	cmd := &cobra.Command{
		Use: "marketplace", Short: "Measure sign-up counts per address while ingesting aggregated 1.2 kB records from simulated Kinesis", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Marketplace(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().IntVar(&o.Rate, "rate", 27_778, "records per second")
	cmd.Flags().IntVar(&o.Shards, "shards", 36, "number of shards; on AWS, each accepts 1 MB per second")
	cmd.Flags().DurationVar(&o.Length, "length", 345*time.Second, "duration of ingestion; segment builds start in the third minute")
	cmd.Flags().DurationVar(&o.Window, "window", 5*time.Minute, "time window in which to count sign-ups")
	return cmd
}

func benchFreshness() *cobra.Command {
	o := bench.FreshnessOptions{}
	cmd := &cobra.Command{
		Use: "freshness", Short: "Measure the delay from producer acknowledgement to query visibility", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Freshness(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().IntVar(&o.Rate, "rate", 5000, "background records per second")
	cmd.Flags().IntVar(&o.Seconds, "seconds", 20, "duration of the measurement in seconds")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	cmd.Flags().StringVar(&o.Kinesis, "kinesis", "", "read from simulated Kinesis instead of Kafka, in this mode: fan-out or polling")
	cmd.MarkFlagsMutuallyExclusive("kafka", "kinesis")
	return cmd
}
