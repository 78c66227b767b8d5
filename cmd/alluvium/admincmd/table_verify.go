package admincmd

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// tableVerify returns the command "table verify". For each partition, the command checks the
// controller's accounting of ingested records (the ledger) and compares it with the number of rows
// that queries return.
func tableVerify(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "verify TABLE", Short: "Verify that each stream record was ingested exactly once", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			// The controller's record counts and the queried row counts come from separate
			// requests. A merge, retention or a restart in between makes them disagree, so retry
			// before reporting a mismatch.
			for attempt := 1; ; attempt++ {
				var doc ledger.AuditDoc
				if err := c.Do(cmd.Context(), "GET", "/v1/tables/"+url.PathEscape(args[0])+"/audit", nil, &doc); err != nil {
					return err
				}
				counted, err := countByPartition(cmd, c, args[0])
				if err == nil {
					err = addStopped(cmd, c, args[0], &doc)
				}
				lacksRows := slices.ContainsFunc(doc.Partitions, func(p ledger.Partition) bool { return !doc.HidesRows && counted[p.Partition] < p.Rows })
				switch {
				case (err != nil || lacksRows) && attempt < verifyAttempts && cmd.Context().Err() == nil:
					time.Sleep(verifyRetryDelay)
				case err != nil:
					return err
				default:
					return printVerification(cmd, doc.Partitions, counted, doc.HidesRows)
				}
			}
		},
	}
}

const (
	verifyAttempts   = 5
	verifyRetryDelay = time.Second
)

// unchecked returns the line of output that lists what `alluvium table verify` did not check.
func unchecked(parts []ledger.Partition, counted map[uint32]uint64, hidesRows bool) string {
	if hidesRows {
		return "not checked: row counts (queries exclude superseded rows), consuming segments, " +
			"and file checksums (run alluvium segment verify)"
	}
	var consuming uint64
	for _, p := range parts {
		if n := counted[p.Partition]; n > p.Rows {
			consuming += n - p.Rows
		}
	}
	return fmt.Sprintf("not checked: %s in consuming segments, and file checksums (run alluvium segment verify)",
		cli.CountOf(consuming, "row"))
}

// countByPartition counts the rows of each partition. Rows loaded from files have no partition
// and are excluded.
func countByPartition(cmd *cobra.Command, c *rest.Client, table string) (map[uint32]uint64, error) {
	rows, err := rest.Query[[2]uint64](cmd.Context(), c,
		fmt.Sprintf(`SELECT _partition, count(*) FROM %s WHERE _partition >= 0 GROUP BY _partition LIMIT 100000`,
			sqlquote.Ident(table)))
	if err != nil {
		return nil, fmt.Errorf("could not count rows: %w", err)
	}
	out := map[uint32]uint64{}
	for _, r := range rows {
		out[uint32(r[0])] = r[1]
	}
	return out, nil
}

// addStopped reports a problem for each partition whose consumer has stopped. The record counts of
// such a partition add up, but new records are no longer ingested.
func addStopped(cmd *cobra.Command, c *rest.Client, table string, d *ledger.AuditDoc) error {
	rows, err := rest.Query[[2]any](cmd.Context(), c, fmt.Sprintf(
		`SELECT "partition", error FROM system.consumers WHERE table_name = %s AND state LIKE 'STOPPED%%' LIMIT 100000`,
		sqlquote.Literal(table)))
	if err != nil {
		return fmt.Errorf("could not list stopped partitions: %w", err)
	}
	for _, r := range rows {
		number, _ := r[0].(float64)
		i := slices.IndexFunc(d.Partitions, func(p ledger.Partition) bool { return p.Partition == uint32(number) })
		// The partition is not listed if the table also accepts SQL writes, because its stream
		// partitions then have no segments of their own.
		if i < 0 {
			i, d.Partitions = len(d.Partitions), append(d.Partitions, ledger.Partition{Partition: uint32(number)})
		}
		p := &d.Partitions[i]
		if !slices.ContainsFunc(p.Problems, func(f string) bool { return strings.HasPrefix(f, ledger.StoppedProblem) }) {
			p.Problems = append(p.Problems, fmt.Sprint(ledger.StoppedProblem, r[1]))
		}
	}
	return nil
}

// printVerification prints the results and returns an error if a partition has an inconsistency or
// a gap in its offsets.
//
// counted includes the rows of consuming segments, whereas parts covers only sealed segments. A
// higher count is therefore normal. A lower count is an error, unless hidesRows indicates that
// queries do not return every stored row.
func printVerification(cmd *cobra.Command, parts []ledger.Partition, counted map[uint32]uint64, hidesRows bool) error {
	l := cli.NewListing("partition", "segments", "sealed_rows", "records", "rejected", "purged", "rolled_up",
		"gaps", "missing", "sealed_to", "counted_rows", "result")
	bad := 0
	var faults []string
	for _, p := range parts {
		list := p.Problems
		if n := counted[p.Partition]; n < p.Rows && !hidesRows {
			list = append(list, fmt.Sprintf("queries return %s, but the sealed segments contain %d", plural.Count(n, "row"), p.Rows))
		}
		result := "ok"
		if len(list) > 0 {
			result = "FAULT"
		} else if p.Gaps > 0 {
			result = "GAP"
		}
		if p.Gaps > 0 {
			list = append(list, "records of the stream may be missing from the table; system.ingestion_gaps lists the gaps")
		}
		if len(list) > 0 {
			bad++
		}
		for _, f := range list {
			faults = append(faults, fmt.Sprintf("partition %d: %s", p.Partition, f))
		}
		l.Add(p.Partition, p.Segments, p.Rows, p.Records, p.Rejected, p.Purged, p.RolledUp,
			p.Gaps, p.Missing, p.End, counted[p.Partition], result)
	}
	if err := l.Print(cmd); err != nil {
		return err
	}
	for _, f := range faults {
		fmt.Fprintln(cli.NoteWriter(cmd), f)
	}
	fmt.Fprintln(cli.NoteWriter(cmd), unchecked(parts, counted, hidesRows))
	if bad > 0 {
		return &cli.ExitError{Code: 1}
	}
	return nil
}
