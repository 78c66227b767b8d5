package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/bench"
)

// benchKfake serves the Kafka stand-in from its own process, so that its CPU time is not charged
// to the process under test.
func benchKfake() *cobra.Command {
	return &cobra.Command{
		Use: "kfake", Short: "Serve an in-memory Kafka stand-in for the other benchmarks", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.ServeKfake(cmd.Context()) },
	}
}

func benchIngest() *cobra.Command {
	o := bench.IngestOptions{}
	cmd := &cobra.Command{
		Use: "ingest", Short: "Backlog of the demo event from Kafka to queryable", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Ingest(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	cmd.Flags().IntVar(&o.Rows, "rows", 4_000_000, "records in the backlog")
	cmd.Flags().IntVar(&o.Partitions, "partitions", 2, "partitions of the topic")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "address of a broker; empty starts an in-memory one")
	return cmd
}

func benchInsert() *cobra.Command {
	o := bench.InsertOptions{}
	cmd := &cobra.Command{
		Use: "insert", Short: "Rows written by SQL: single INSERTs of many clients, and COPY", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Insert(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	cmd.Flags().IntVar(&o.Clients, "clients", 32, "clients that insert at the same time")
	cmd.Flags().DurationVar(&o.Length, "length", 10*time.Second, "how long they insert")
	cmd.Flags().IntVar(&o.Rows, "rows", 5_000_000, "rows of the COPY")
	return cmd
}

func benchUpsert() *cobra.Command {
	o, rows := bench.UpsertOptions{}, []int(nil)
	cmd := &cobra.Command{
		Use: "upsert", Short: "A table of the latest row of each key beside one of all rows: rate, memory, restart", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Upserts(cmd.Context(), cmd.OutOrStdout(), o, rows)
		},
	}
	cmd.Flags().IntSliceVar(&rows, "rows", []int{4_000_000}, "records in the backlog; of several numbers each is measured")
	cmd.Flags().IntVar(&o.Keys, "keys", 1_000_000, "different keys among them")
	cmd.Flags().IntVar(&o.Partitions, "partitions", 2, "partitions of the topic")
	cmd.Flags().IntVar(&o.Rounds, "rounds", 2, "how often both tables are made, in turns")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "address of a broker; empty starts an in-memory one")
	return cmd
}

func benchBurst() *cobra.Command {
	o := bench.BurstOptions{}
	cmd := &cobra.Command{
		Use: "burst", Short: "A burst of nested records through Kafka into a temporal table: rate, report, freshness", Args: cobra.NoArgs,
		Long: `A burst of nested records through Kafka into a temporal table: rate, report, freshness.

A real broker is started by scripts/kafka.sh start DIR PORT, and named by --kafka. Clusters of several servers need root,
for control groups.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Burst(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	cmd.Flags().IntVar(&o.Records, "records", 1_000_000, "records, of ten rows each")
	cmd.Flags().IntVar(&o.Indices, "indices", 50_000, "different indices, each with a record a day and ten keys")
	cmd.Flags().IntSliceVar(&o.Servers, "servers", []int{1}, "sizes of the cluster, such as 1,2,4; one server is a process with all roles")
	cmd.Flags().IntSliceVar(&o.Partitions, "partitions", []int{4}, "partitions of the topic, such as 4,16")
	cmd.Flags().Float64Var(&o.Cores, "cores", 1, "cores of each server where there are several")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "address of a broker; empty starts an in-memory one")
	cmd.Flags().StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchRemote() *cobra.Command {
	o, mb, ratio := bench.RemoteOptions{}, int64(0), int64(0)
	cmd := &cobra.Command{
		Use: "remote", Short: "Queries over a table in S3 that is far larger than the cache, cold and warm, beside DuckDB over Parquet", Args: cobra.NoArgs,
		Long: `Queries over a table in S3 that is far larger than the cache, cold and warm, beside DuckDB over Parquet.

An S3 server is started by scripts/versitygw.sh start DIR PORT, and named by --s3. Its keys are taken from
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. It needs room for twice the size of the table, which is deleted in the end.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Bytes = mb << 20
			o.CacheBytes = o.Bytes / max(ratio, 1)
			return bench.Remote(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Endpoint, "s3", "http://127.0.0.1:18070", "endpoint of an S3 server")
	f.StringVar(&o.Bucket, "bucket", "alluvium", "a bucket of it")
	f.Int64Var(&mb, "mb", 20<<10, "size of the table's segments")
	f.Int64Var(&ratio, "ratio", 20, "how many times larger they are than the block cache, memory and disk together")
	f.DurationVar(&o.Latency, "latency", 30*time.Millisecond, "added to each request")
	f.DurationVar(&o.Length, "length", 20*time.Second, "how long each engine repeats each query, cold and then warm")
	f.StringVar(&o.Python, "python", "python3", "Python interpreter with the package duckdb; its extension httpfs is installed unless conda has brought it")
	f.StringVar(&o.Peers, "peers", "bench/peers", "folder of the peers' runners")
	f.StringVar(&o.Docs, "docs", "", "Markdown file whose section of this benchmark is replaced")
	return cmd
}

func benchMarketplace() *cobra.Command {
	o := bench.MarketplaceOptions{}
	cmd := &cobra.Command{
		Use: "marketplace", Short: "Sign-ups by address while records of 1.2 KB come packed from a stand-in for Kinesis", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Marketplace(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().IntVar(&o.Rate, "rate", 27_778, "records per second")
	cmd.Flags().IntVar(&o.Shards, "shards", 36, "shards of the stream; at AWS each takes 1 MB a second")
	cmd.Flags().DurationVar(&o.Length, "length", 345*time.Second, "how long records come; segments are built from the third minute on")
	cmd.Flags().DurationVar(&o.Window, "window", 5*time.Minute, "how far back sign-ups are counted")
	return cmd
}

func benchFreshness() *cobra.Command {
	o := bench.FreshnessOptions{}
	cmd := &cobra.Command{
		Use: "freshness", Short: "Time from the producer's acknowledgement to a visible row", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.Freshness(cmd.Context(), cmd.OutOrStdout(), o)
		},
	}
	cmd.Flags().IntVar(&o.Rate, "rate", 5000, "background records per second")
	cmd.Flags().IntVar(&o.Seconds, "seconds", 20, "length of the measurement")
	cmd.Flags().StringVar(&o.Kafka, "kafka", "", "address of a broker; empty starts an in-memory one")
	cmd.Flags().StringVar(&o.Kinesis, "kinesis", "", "fan-out or polling: a stand-in for Kinesis is read in that way, in the place of Kafka")
	cmd.MarkFlagsMutuallyExclusive("kafka", "kinesis")
	return cmd
}
