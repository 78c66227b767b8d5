package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/node/demo"
)

// `alluvium demo` and `alluvium standalone --demo` start a node in this process and feed it an
// example from package demo.

// demoOptions are the flags of alluvium demo.
type demoOptions struct {
	prepareNode func() (node.Config, error)

	check, print           bool
	page                   string
	kafka                  []string
	topic, kinesis, region string
	batches                string
	rate, indices          int
}

// These examples generate their records in Go rather than from a template.
const (
	webTransactions  = "web-transactions"
	benchmarkIndices = "benchmark-indices"
)

// newDemo returns the `demo` command. Before it starts a database, it calls prepareNode to set up
// the process and obtain the default config.
func newDemo(prepareNode func() (node.Config, error)) *cobra.Command {
	o := &demoOptions{prepareNode: prepareNode}
	cmd := &cobra.Command{
		Use: "demo [NAME]", Short: "Run an example with data, queries and a dashboard, or list the examples",
		Long: `Run an example, or list the examples if NAME is omitted.

The command starts a temporary database, loads the example's data, runs its queries, compares
the results with the expected output, and creates a dashboard. All data is deleted on exit.

With --kafka or --kinesis-endpoint, the command only sends the example's records to your own
stream. With --print, it only prints them. The web-transactions example generates records
continuously until you stop it.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := demo.Examples()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return listExamples(cmd, all)
			}
			if cli.WantsJSON(cmd) {
				return errors.New("--output json can be used only when listing the examples")
			}
			for _, e := range all {
				if e.Name == args[0] {
					err := o.run(cmd, e)
					if cmd.Context().Err() != nil {
						return nil // interrupted by the user
					}
					return err
				}
			}
			return fmt.Errorf("example %q does not exist; run alluvium demo to list the examples", args[0])
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.check, "check", false, "verify the results before and after the segments are sealed, then exit; the exit status is 1 if any result differs")
	f.StringVar(&o.page, "page", "", "run the commands and queries in this Markdown file instead of those in the example")
	f.BoolVar(&o.print, "print", false, "print the records, one per line, without starting a database")
	f.StringSliceVar(&o.kafka, "kafka", nil, "send the records to these Kafka brokers without starting a database")
	f.StringVar(&o.kinesis, "kinesis-endpoint", "", "send the records to this Kinesis endpoint without starting a database")
	f.StringVar(&o.region, "region", "us-east-1", "Kinesis region")
	f.StringVar(&o.topic, "topic", "", "topic or stream to write to. If the example has several sets of records, this name also selects which set to send")
	f.IntVar(&o.rate, "rate", 3000, "events per second (web-transactions example only)")
	f.IntVar(&o.indices, "indices", 1000, "number of financial indices in the daily burst of the benchmark-indices example")
	f.StringVar(&o.batches, "batches", "1-8", "range of record batches to send in the benchmark-indices example; batch 1 contains the daily burst")
	return cli.WithOutput(cmd)
}

func listExamples(cmd *cobra.Command, all []*demo.Example) error {
	l := cli.NewListing("name", "description")
	for _, e := range all {
		about := e.About
		if e.Lacks != "" {
			about += " (not supported yet: " + e.Lacks + ")"
		}
		l.Add(e.Name, about)
	}
	if err := l.Print(cmd); err != nil {
		return err
	}
	_, err := fmt.Fprintln(cli.NoteWriter(cmd), "\nRun an example with: alluvium demo NAME")
	return err
}

func (o *demoOptions) run(cmd *cobra.Command, e *demo.Example) error {
	if !o.print && len(o.kafka) == 0 && o.kinesis == "" {
		return o.runExample(cmd, e)
	}
	ctx := cmd.Context()
	switch e.Name {
	case webTransactions:
		return o.transactions(ctx)
	case benchmarkIndices:
		return o.benchmarkIndices(cmd)
	}
	switch {
	case o.kinesis != "":
		return e.SendKinesis(ctx, o.kinesis, o.region, o.topic)
	case len(o.kafka) > 0:
		return e.Send(ctx, o.kafka, o.topic)
	}
	return printRecords(cmd.OutOrStdout(), e, o.topic)
}

func printRecords(w io.Writer, e *demo.Example, only string) error {
	for i := range e.Records {
		r := &e.Records[i]
		if only != "" && only != r.Topic && only != r.File && only != r.Later {
			continue
		}
		lines, err := r.Lines()
		if err != nil {
			return err
		}
		for _, line := range lines {
			if _, err := fmt.Fprintln(w, string(line)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *demoOptions) transactions(ctx context.Context) error {
	if o.topic == "" {
		o.topic = demo.Topic
	}
	switch {
	case o.kinesis != "":
		return demo.ProduceKinesis(ctx, o.kinesis, o.region, o.topic, o.rate)
	case len(o.kafka) > 0:
		return demo.Produce(ctx, o.kafka, o.topic, o.rate)
	}
	return errors.New("example " + webTransactions + " generates records continuously and does not support --print; use --kafka or --kinesis-endpoint")
}

func (o *demoOptions) benchmarkIndices(cmd *cobra.Command) error {
	if o.topic == "" {
		o.topic = benchmarkIndices
	}
	first, last := 0, 0
	if n, err := fmt.Sscanf(o.batches, "%d-%d", &first, &last); n < 2 || err != nil {
		return fmt.Errorf("--batches must be a range such as 2-7, not %q", o.batches)
	}
	feed := demo.NewIndexFeed(o.indices).Batches(first, last)
	switch {
	case o.kinesis != "":
		return demo.SendIndicesKinesis(cmd.Context(), o.kinesis, o.region, o.topic, feed)
	case len(o.kafka) > 0:
		return demo.SendIndices(cmd.Context(), o.kafka, o.topic, feed)
	}
	return demo.WriteIndices(cmd.OutOrStdout(), feed)
}

func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n    ") + "\n"
}
