package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/demo"
)

// demoOptions are the flags of alluvium demo.
type demoOptions struct {
	check, print           bool
	page                   string
	kafka                  []string
	topic, kinesis, region string
	batches                string
	rate, indices          int
}

// The examples whose records are made by Go, not by a template.
const (
	webTransactions  = "web-transactions"
	benchmarkIndices = "benchmark-indices"
)

func newDemo() *cobra.Command {
	o := &demoOptions{}
	cmd := &cobra.Command{
		Use: "demo [NAME]", Short: "Run an example with data, queries and a dashboard; without a name, list them",
		Long: `Run an example: a store of its own is started with the example's records, its queries are asked, their answers compared with those
that its page gives, and its dashboard is there to look at. Everything is gone when the command ends.

With --kafka or --kinesis-endpoint only the records are sent, to a stream of one's own; with --print they are printed. Those of
web-transactions come at a rate until the command is stopped.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := demo.Examples()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				listExamples(cmd.OutOrStdout(), all)
				return nil
			}
			for _, e := range all {
				if e.Name == args[0] {
					err := o.run(cmd, e)
					if cmd.Context().Err() != nil {
						return nil // somebody ended it
					}
					return err
				}
			}
			return fmt.Errorf("there is no example %q: alluvium demo lists them", args[0])
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.check, "check", false, "end when the answers were compared, also once more after the rows were sealed; the exit code tells whether all were right")
	f.StringVar(&o.page, "page", "", "Markdown page whose commands and queries are run in the place of the example's")
	f.BoolVar(&o.print, "print", false, "print the records, a line each, and start nothing")
	f.StringSliceVar(&o.kafka, "kafka", nil, "addresses of Kafka brokers: send the records there, and start nothing")
	f.StringVar(&o.kinesis, "kinesis-endpoint", "", "Kinesis endpoint: send the records there, and start nothing")
	f.StringVar(&o.region, "region", "us-east-1", "Kinesis region")
	f.StringVar(&o.topic, "topic", "", "topic or stream: another name than the example's, or one of its several, or the name of records that its page sends later")
	f.IntVar(&o.rate, "rate", 3000, "events per second, of web-transactions")
	f.IntVar(&o.indices, "indices", 1000, "number of indices in the burst, of benchmark-indices")
	f.StringVar(&o.batches, "batches", "1-7", "which batches of benchmark-indices are sent; the burst belongs to the first")
	return cmd
}

func listExamples(w io.Writer, all []*demo.Example) {
	for _, e := range all {
		fmt.Fprintf(w, "%-18s %s\n", e.Name, e.About)
		if e.Lacks != "" {
			fmt.Fprintf(w, "%-18s   not yet: %s\n", "", e.Lacks)
		}
	}
	fmt.Fprintln(w, "\nalluvium demo NAME runs one.")
}

func (o *demoOptions) run(cmd *cobra.Command, e *demo.Example) error {
	if !o.print && len(o.kafka) == 0 && o.kinesis == "" {
		return o.show(cmd, e)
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
	return errors.New("the records of " + webTransactions + " have no end, and are not printed: name a stream")
}

func (o *demoOptions) benchmarkIndices(cmd *cobra.Command) error {
	if o.topic == "" {
		o.topic = benchmarkIndices
	}
	first, last := 0, 0
	if n, err := fmt.Sscanf(o.batches, "%d-%d", &first, &last); n < 2 || err != nil {
		return fmt.Errorf("--batches: %q is no range such as 2-7", o.batches)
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

// indented puts spaces before each line.
func indented(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n    ") + "\n"
}
