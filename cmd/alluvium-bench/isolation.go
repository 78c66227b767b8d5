package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/isolation"
)

func benchIsolation() *cobra.Command {
	o, kafka := isolation.LatencyOptions{}, ""
	cmd := &cobra.Command{
		Use: "isolation", Short: "Measure the latency of a small query next to heavy queries and an ingestion backlog", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.WithIsolationTarget(cmd.Context(), kafka, func(t *isolation.Target) error {
				return isolation.Latency(cmd.Context(), cmd.OutOrStdout(), t, o)
			})
		},
	}
	cmd.Flags().IntVar(&o.Rows, "rows", 3_000_000, "rows that each heavy query reads")
	cmd.Flags().IntVar(&o.Backlog, "backlog", 6_000_000, "records in the backlog; 0 skips the backlog")
	cmd.Flags().IntVar(&o.Clients, "clients", 3, "number of concurrent heavy queries")
	cmd.Flags().DurationVar(&o.Length, "length", 8*time.Second, "duration of each heavy query scenario")
	cmd.Flags().StringVar(&kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	return cmd
}

func benchIdleTables() *cobra.Command {
	o, kafka := isolation.IdleTablesOptions{}, ""
	cmd := &cobra.Command{
		Use: "idle-tables", Short: "Measure the connections and CPU time of many idle Kafka tables", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.WithIsolationTarget(cmd.Context(), kafka, func(t *isolation.Target) error {
				return isolation.IdleTables(cmd.Context(), cmd.OutOrStdout(), t, o)
			})
		},
	}
	cmd.Flags().IntVar(&o.Tables, "tables", 300, "number of tables, each with its own topic")
	cmd.Flags().IntVar(&o.Partitions, "partitions", 2, "number of partitions per topic")
	cmd.Flags().DurationVar(&o.Settle, "settle", 12*time.Second, "wait between creating the tables and measuring")
	cmd.Flags().DurationVar(&o.Length, "length", 20*time.Second, "duration of the measurement")
	cmd.Flags().StringVar(&kafka, "kafka", "", "Kafka broker address (default: start an in-memory broker)")
	return cmd
}

func benchTenants() *cobra.Command {
	var o bench.TenantsOptions
	cmd := &cobra.Command{
		Use: "tenants", Short: "Measure the rollup and the endpoints of the example usage-app, and one tenant's effect on the others", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench.Tenants(cmd.Context(), cmd.OutOrStdout(), o) },
	}
	cmd.Flags().IntVar(&o.Rows, "rows", 100_000_000, "events in 90 days")
	cmd.Flags().IntVar(&o.StreamRows, "stream-rows", 5_000_000, "events for measuring ingestion from Kafka; 0 skips that measurement")
	cmd.Flags().IntVar(&o.Tenants, "tenants", 1000, "number of tenants")
	cmd.Flags().DurationVar(&o.Length, "length", 10*time.Second, "duration of each measurement of requests")
	return cmd
}
